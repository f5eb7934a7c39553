# shellcheck shell=sh
# The Debian package, the RPM and the archive's installer all include these functions.

# Call this after files were installed, upgraded or removed. An upgrade restarts no node, because
# machines that upgrade at the same time would lose their majority. So the mounts stay too.
reload_units() {
	if [ -d /run/systemd/system ]; then
		systemctl --system daemon-reload || true
	fi
}

# Call this before a removal, but not before an upgrade. The argument is the program that stops
# units.
stop_units() {
	if [ -d /run/systemd/system ]; then
		"$1" stop 'tallyfs-snapshot@*.timer' 'tallyfs-snapshot@*.service' \
			'tallyfs-backup@*.timer' 'tallyfs-backup@*.service' \
			'tallyfs-copy@*.service' 'tallyfs-copy-repair@*.service' \
			'tallyfs-on-change@*.service' 'tallyfs@*.service' \
			'tallyfs-keeper@*.service' || true
	fi
}
