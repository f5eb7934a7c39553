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
