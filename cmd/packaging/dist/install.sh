#!/bin/sh
# install.sh: installs or upgrades tallyfs below /usr/local. The script starts and restarts nothing.
# install.sh --uninstall: stops all nodes and removes tallyfs. Data, keys and settings stay.
set -eu
umask 022
cd "$(dirname "$0")"
. ./libexec/tallyfs/hooks.sh
LIST=/usr/local/libexec/tallyfs/installed-files

refuse() {
	echo "install.sh: $*" >&2
	exit 1
}

shipped() { find bin etc lib libexec sbin share -type f; }

# mount(8) looks for its helpers only in /sbin.
target() {
	case $1 in
	etc/* | sbin/*) echo "/$1" ;;
	*) echo "/usr/local/$1" ;;
	esac
}

# Removes the files that standard input names, and then the directories of tallyfs that are empty.
remove() {
	while read -r file; do rm -f "$file"; done
	find /usr/local/libexec/tallyfs /usr/local/share/doc/tallyfs -depth -type d \
		-exec rmdir {} + 2>/dev/null || :
}

install_files() {
	version=$(bin/tallyfs --version) || refuse "this archive does not run on $(uname -m)"
	[ ! -e /usr/bin/tallyfs ] ||
		refuse "a package has installed /usr/bin/tallyfs: upgrade that package instead"
	new=$(shipped | while read -r file; do target "$file"; done)
	old=$(cat $LIST 2>/dev/null || :)
	# The list names both versions meanwhile, so that an interrupted run forgets no file.
	mkdir -p "${LIST%/*}"
	printf '%s\n' "$old" "$new" >$LIST
	# A rename leaves the old program to the daemons and keepers that run it.
	shipped | while read -r file; do
		to=$(target "$file") mode=644
		[ ! -x "$file" ] || mode=755
		mkdir -p "${to%/*}"
		rm -f "$to.new"
		cp "$file" "$to.new"
		chmod $mode "$to.new"
		mv -f "$to.new" "$to"
	done
	sync "$LIST" /usr/local/bin/tallyfs /usr/local/bin/tallyctl
	echo "$old" | grep -vxF "$new" | remove
	echo "$new" >$LIST
	create_app_group
	replace_snapshot_timers
	warn_of_changed_keys
	reload_units
	echo "installed $version"
	[ -z "$old" ] || echo "a node runs the old version until: systemctl restart tallyfs@NAME"
	command -v fusermount3 >/dev/null ||
		echo "install the package fuse3 too: remounts and the mounts of users need it"
}

uninstall_files() {
	[ -e $LIST ] || refuse "this installer has not installed tallyfs here"
	stop_units systemctl
	release_mount_points
	# A package that was installed since then owns the files outside /usr/local.
	below=/
	[ ! -e /usr/bin/tallyfs ] || below=/usr/local/
	{ cat $LIST; echo $LIST; } | grep "^$below" | remove
	reload_units
	echo "removed tallyfs; data, keys and /etc/tallyfs stay"
}

case $* in
"") action=install_files ;;
--uninstall) action=uninstall_files ;;
*) refuse "usage: install.sh [--uninstall]" ;;
esac
[ "$(id -u)" = 0 ] || refuse "run this as root"
$action
