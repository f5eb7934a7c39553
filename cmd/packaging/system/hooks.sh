# shellcheck shell=sh
# The Debian package, the RPM and the archive's installer all include these functions.

# Call this after files were installed, upgraded or removed. An upgrade restarts no node, because
# machines that upgrade at the same time would lose their majority. So the mounts stay too.
reload_units() {
	if [ -d /run/systemd/system ]; then
		systemctl --system daemon-reload || true
	fi
}

# Call this after an installation or upgrade. The group is the default of app_group=. A removal
# leaves it, because files and units may name it.
create_app_group() {
	root=${DPKG_ROOT:-}
	[ -z "$root" ] && getent group tallyfs-apps >/dev/null && return
	groupadd --system --force ${root:+--prefix "$root"} tallyfs-apps 2>/dev/null ||
		{ [ -z "$root" ] && addgroup -S tallyfs-apps 2>/dev/null; } ||
		echo "warning: cannot add tallyfs-apps to /etc/group; services need that group to" \
			"use @watch and @now" >&2
}

# copy_drop_ins NAME TYPE: gives tallyfs-backup@NAME.TYPE the drop-ins of its old name, which may
# say where the backups go and how many stay. A file that this replaces is kept with a tilde.
copy_drop_ins() {
	to=$units/tallyfs-backup@$1.$2.d
	for file in "$units/tallyfs-snapshot@.$2.d"/*.conf "$units/tallyfs-snapshot@$1.$2.d"/*.conf
	do
		[ -f "$file" ] || continue
		new=$to/${file##*/}
		mkdir -p "$to"
		[ ! -e "$new" ] || [ -e "$new~" ] || cp -p "$new" "$new~"
		cp -p "$file" "$new"
		sed -i 's/tallyfs-snapshot@/tallyfs-backup@/g' "$new"
	done
	for file in "$units/tallyfs-snapshot@.$2" "$units/tallyfs-snapshot@$1.$2"; do
		[ ! -f "$file" ] || echo "$file is no longer used: put its settings into $to"
	done
}

# Call this after an installation or upgrade. Up to 0.9.0, the backup timer also existed as
# tallyfs-snapshot@. Wherever that is enabled, this enables tallyfs-backup@ instead, so that no
# backup ends silently.
replace_snapshot_timers() {
	root=${DPKG_ROOT:-}
	units=$root/etc/systemd/system
	for link in "$units"/*.wants/tallyfs-snapshot@*.timer; do
		[ -L "$link" ] || continue
		old=${link##*/} name=${link##*@}
		name=${name%.timer}
		timer=tallyfs-backup@$name.timer
		copy_drop_ins "$name" service
		copy_drop_ins "$name" timer
		if ! systemctl --quiet --root="$root/" enable "$timer"; then
			echo "the nightly backup of $name has ended: enable $timer" >&2
			continue
		fi
		rm "$link"
		echo "$timer replaces $old"
		[ -d "$root/run/systemd/system" ] || continue
		systemctl --system stop "$old" || true
		reload_units
		systemctl --system reset-failed "$old" 2>/dev/null || true
		systemctl --system start "$timer" || true
	done
}

# Succeeds if FILE is a cluster's key in a text file, and has something that secret_file_read
# removes.
has_ignored_text() (
	export LC_ALL=C
	[ -f "$1" ] && ! grep -q tallyfs-mirror: "$1" &&
		[ "$(tr -d '\t\n\r -~\200-\377' <"$1" | wc -c)" = 0 ] || return 1
	! command -v iconv >/dev/null || iconv -f UTF-8 -t UTF-8 "$1" >/dev/null 2>&1 || return 1
	grep -Eq "^(#|\$|[[:blank:]])|[[:blank:]]\$|$(printf '\r|^\357\273\277')" "$1"
)

# Call this after an installation or upgrade. Up to 0.9.0, comments and blanks were part of a key,
# so a node with such a file would lose contact with the others at its next restart.
warn_of_changed_keys() {
	root=${DPKG_ROOT:-}
	{
		for file in "$root"/etc/tallyfs/*.key; do echo "${file#"$root"}"; done
		grep -hs '^[^#]*secret=' "$root"/etc/tallyfs/*.conf "$root/etc/fstab" |
			sed "s/.*secret=\([^,'\"[:space:]]*\).*/\1/"
	} | sort -u | while read -r file; do
		has_ignored_text "$root$file" || continue
		echo "warning: $file has comments, blanks or CRs, which were part of the key up" \
			"to tallyfs 0.9.0. If you upgrade from such a version, the key changes:" \
			"install this one on all members, restart them all at once, and give the" \
			"mirrors new tokens. See tallyctl help upgrade." >&2
	done
}

# Call this when tallyfs is removed for good, after its nodes have stopped. The mount points become
# ordinary directories again.
release_mount_points() {
	root=${DPKG_ROOT:-}
	sed -n "s/^[[:blank:]]*MOUNTPOINT[[:blank:]]*=[[:blank:]\"']*\(\/[^\"'\r]*\).*/\1/p" \
		"$root"/etc/tallyfs/*.conf 2>/dev/null | while read -r directory; do
		chattr -i "$root$directory/." 2>/dev/null || :
	done
}

# Call this before a removal, but not before an upgrade. The argument is the program that stops
# units.
stop_units() {
	if [ -d /run/systemd/system ]; then
		"$1" stop 'tallyfs-backup@*.timer' 'tallyfs-backup@*.service' \
			'tallyfs-copy@*.service' 'tallyfs-copy-repair@*.service' \
			'tallyfs-on-change@*.service' 'tallyfs@*.service' \
			'tallyfs-keeper@*.service' || true
	fi
}
