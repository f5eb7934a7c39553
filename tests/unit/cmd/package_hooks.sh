# shellcheck shell=sh
# The steps of test_package_hooks.c. Sourcing this file makes a root directory with the new timer,
# and enters its etc/systemd/system.
set -eu
. cmd/packaging/system/hooks.sh
DPKG_ROOT=$(mktemp -d)
trap 'rm -r "$DPKG_ROOT"' EXIT
install -D -m 644 -t "$DPKG_ROOT/lib/systemd/system" cmd/packaging/system/tallyfs-backup@.timer
mkdir -p "$DPKG_ROOT/etc/systemd/system/timers.target.wants"
cd "$DPKG_ROOT/etc/systemd/system"

# enable_old NAME: the link dangles, as it does once the package has removed the old unit.
enable_old() {
	ln -s /lib/systemd/system/tallyfs-snapshot@.timer \
		"timers.target.wants/tallyfs-snapshot@$1.timer"
}

# drop_in UNIT DESCRIPTION
drop_in() {
	mkdir "tallyfs-$1.d"
	printf '[Unit]\nDescription=%s\n' "$2" >"tallyfs-$1.d/override.conf"
}

upgrade() { replace_snapshot_timers; }

# key PATH FORMAT: writes a key file.
key() {
	mkdir -p "$DPKG_ROOT${1%/*}"
	# shellcheck disable=SC2059
	printf "$2" >"$DPKG_ROOT$1"
}

changed_keys() { warn_of_changed_keys 2>&1 | cut -d' ' -f2; }

write_keys_of_all_kinds() {
	key /etc/tallyfs/plain.key 'first-key\nsecond-key\n'
	key /etc/tallyfs/binary.key '#\001\n key\r'
	key /etc/tallyfs/latin.key '#\377\nkey'
	key /etc/tallyfs/mirror.key 'tallyfs-mirror:key\r\n'
	key /etc/tallyfs/comment.key '# Ansible managed\nkey\n'
	key /etc/tallyfs/mark.key '\357\273\277key\n'
	key /srv/crlf 'key\r\n'
	key /srv/blank 'key\n\n'
	echo "OPTIONS='name=a,secret=/srv/crlf'" >"$DPKG_ROOT/etc/tallyfs/a.conf"
	echo '/data /mnt tallyfs secret=/srv/blank 0 0' >"$DPKG_ROOT/etc/fstab"
}

# Prints what a purge would run.
release_two_mount_points() {
	mkdir -p "$DPKG_ROOT/etc/tallyfs"
	echo MOUNTPOINT=/etc/shared >"$DPKG_ROOT/etc/tallyfs/a.conf"
	echo "MOUNTPOINT='/srv/two words'" >"$DPKG_ROOT/etc/tallyfs/b.conf"
	echo '#MOUNTPOINT=/old' >"$DPKG_ROOT/etc/tallyfs/witness.conf"
	# shellcheck disable=SC2317
	chattr() { echo "$1 ${2#"$DPKG_ROOT"}"; }
	release_mount_points
}

# Installs twice, and prints the groups whose IDs are those of system accounts.
install_twice() {
	echo root:x:0: >"$DPKG_ROOT/etc/group"
	PATH=$PATH:/usr/sbin
	create_app_group
	create_app_group
	awk -F: '$3 < 1000 { print $1 }' "$DPKG_ROOT/etc/group"
}
