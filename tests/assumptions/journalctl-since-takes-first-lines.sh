#!/bin/sh
# In systemd 252, `journalctl -n 1` prints the first entry instead of the last if --since is given.
#
# Expected: -n selects "the most recent journal events", as journalctl(1) says.
#
# Seen: it does so without --since, or with --reverse. With --since alone, it selects the oldest.
#
# Why it matters: doctor asks how the last backup since the newest file has ended. It got the job
# that had made that file, and so missed each later failure.
#
# Version: systemd 252.39-1~deb12u2 (Debian 12). The output is at the end of this file.
#
# Needs Debian 12. Fails if the output differs.
set -eu
tmp=$(mktemp -d) version=252.39-1~deb12u2
trap 'rm -rf "$tmp"' EXIT
trap 'exit 1' HUP INT TERM
cd "$tmp"
apt-get download -qq -o APT::Sandbox::User=root systemd=$version libsystemd-shared=$version \
	systemd-journal-remote=$version libmicrohttpd12 libkmod2 libip4tc2 libapparmor1
for package in *.deb; do dpkg-deb --extract "$package" .; done
LD_LIBRARY_PATH=$(echo "$tmp"/usr/lib/*-gnu "$tmp"/usr/lib/*-gnu/systemd | tr ' ' :)
export LD_LIBRARY_PATH

for n in 1 2 3; do
	printf '%s\n' "__REALTIME_TIMESTAMP=170000000${n}000000" "MESSAGE=entry $n" \
		"__MONOTONIC_TIMESTAMP=${n}000000" _BOOT_ID=0123456789abcdef0123456789abcdef ''
done | lib/systemd/systemd-journal-remote -o three.journal - 2>/dev/null

for options in '-n 1' '-n 1 --since @1700000000' '-n 1 --since @1700000000 --reverse'; do
	# shellcheck disable=SC2086
	echo "$options: $(bin/journalctl --file three.journal -o cat $options)"
done >seen
cat seen
diff - seen <<'END'
-n 1: entry 3
-n 1 --since @1700000000: entry 1
-n 1 --since @1700000000 --reverse: entry 3
END
