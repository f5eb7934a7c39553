#!/bin/sh
# check-recipes.sh BUILD [WORD...]: makes Debian systems with the daemons that have a recipe, and
# runs the scenarios that have one of the words in their name, or all. The script needs root.
# ordinary_events.py runs after all scenarios, or alone for the word ordinary-events.
# SUITES        the Debian releases; by default, "bookworm trixie sid". In sid-uutils, the programs
#               of uutils replace those of GNU coreutils.
# DEBIAN_CACHE  a directory that keeps the bootstrapped systems for later runs; by default, none
# MACHINES      how many scenarios run at a time; by default, 6
set -eu
build=$1 here=$(dirname "$0")
shift
packages="systemd-sysv dbus mount procps iproute2 fuse3 curl bind9-dnsutils
	apache2 bind9 chrony cron dnsmasq haproxy keepalived logrotate nftables nginx openssh-server
	postfix prometheus rsyslog sudo ufw unbound"

# This fails for a missing scenario or an unknown word, before minutes are spent on a bootstrap.
[ "$*" = ordinary-events ] || python3 -B "$here/recipes.py" "$@" >/dev/null
hierarchy=$(findmnt -fn -t cgroup2 -o TARGET) ||
	{ echo "systemd needs a mounted cgroup2 file system"; exit 1; }
cgroup=$hierarchy$(sed -n 's/^0:://p' /proc/self/cgroup)/tallyfs-check-$$
mkdir "$cgroup"
work=$(mktemp -d)
trap 'rm -rf --one-file-system "$work"; find "$cgroup" -depth -type d -exec rmdir {} +' EXIT
trap 'exit 130' INT TERM
mkdir -p "$work/machines" "${DEBIAN_CACHE:=$work}"

# make_tree NAME SUITE PACKAGES: sets $tree to such a system, which may be in the cache already.
make_tree() {
	tree=$(realpath "$DEBIAN_CACHE")/$1-$2
	[ "$(cat "$tree/packages" 2>/dev/null)" != "$3" ] || return 0
	rm -rf --one-file-system "$tree"
	# shellcheck disable=SC2086
	"$here/bootstrap.sh" "${2%-uutils}" "$tree" $3
	for program in "$tree"/usr/lib/cargo/bin/coreutils/*; do
		[ ! -e "$tree/usr/bin/${program##*/}" ] ||
			ln -sf "${program#"$tree"}" "$tree/usr/bin/"
	done
	# The daemons would compete for ports, so each scenario starts its own.
	rm -f "$tree"/etc/systemd/system/multi-user.target.wants/* \
		"$tree"/etc/systemd/system/timers.target.wants/*
	echo "$3" >"$tree/packages"
}

ordinary_events() {
	make_tree events trixie "systemd-sysv dbus mount procps iproute2 fuse3 curl
		nginx python3-certbot-nginx pebble"
	ls "$tree"/root/nginx_*.deb >/dev/null 2>&1 ||
		chroot "$tree" sh -c 'cd /root && apt-get -qq download nginx nginx-common'
	python3 -B "$here/ordinary_events.py" "$work/machines" "$build" "$tree" "$cgroup"
}

if [ "$*" = ordinary-events ]; then
	ordinary_events
	exit
fi
status=0
for suite in ${SUITES:-bookworm trixie sid}; do
	echo "$suite:"
	case $suite in
	bookworm) more= ;; # There, promtool is a part of the package prometheus.
	*-uutils) more=" promtool rust-coreutils" ;;
	*) more=" promtool" ;;
	esac
	make_tree recipes "$suite" "$packages$more"
	python3 -B "$here/recipes.py" --run "$work/machines" "$build" "$tree" "$cgroup" "$@" ||
		status=1
done
[ $# != 0 ] || ordinary_events
exit $status
