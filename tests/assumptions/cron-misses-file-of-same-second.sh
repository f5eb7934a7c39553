#!/bin/sh
# cron does not notice a new file in /etc/cron.d if it appears in the same second as the previous
# change, and cron has read the directory in between.
#
# Expected: a new file takes effect within a minute, without a reload.
#
# Seen: cron compares the directory's mtime in whole seconds, so the job does not run, and nothing
# is logged. It runs once the directory is touched. The script sets both mtimes, instead of racing.
#
# Why it matters: a script that writes a file, starts cron and writes another loses the second job.
#
# Version: cron 3.0pl1-197 (Debian 13). This takes up to three minutes.
#
# Needs root and mmdebstrap. Fails if the output differs from that at the end of this file.
set -eu
tmp=$(mktemp -d)
trap 'rm -rf --one-file-system "$tmp"' EXIT
trap 'exit 1' HUP INT TERM
"$(dirname "$0")/../tests/system/bootstrap.sh" trixie "$tmp/tree" cron=3.0pl1-197 mount
cd "$tmp"

cat >tree/try <<'END'
mount -t proc proc /proc
add() { echo "* * * * * root touch /ran/$1" >"/etc/cron.d/$1"; touch -d "$2" /etc/cron.d; }
report() {
	rm -f /ran/*
	until [ -e /ran/first ]; do sleep 1; done
	sleep 5
	echo "$1:" $(ls /ran)
}
mkdir /ran
add first @1000.1
cron
report started
add second @1000.9
report 'same second'
touch /etc/cron.d
report touched
END
timeout 300 unshare --net --pid --kill-child --mount chroot tree sh /try >seen
cat seen
diff - seen <<'END'
started: first
same second: first
touched: first second
END
