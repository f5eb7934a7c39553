#!/bin/sh
# systemd-sysctl 262 fails for a comment that begins with a semicolon.
#
# Expected: such a line is ignored, as sysctl.d(5) of the same package says.
#
# Seen: it is reported as a bad line, and the exit status is 1. The other lines are still applied.
#
# Why it matters: the exit status can't show whether the kernel has accepted the values, so the
# recipe for sysctl.d looks for the message about a refused value instead.
#
# Version: systemd 262.1-1 (Debian sid). Only a new network namespace is changed.
#
# Needs root and mmdebstrap. Fails if the output differs from that at the end of this file.
set -eu
tmp=$(mktemp -d)
trap 'rm -rf --one-file-system "$tmp"' EXIT
trap 'exit 1' HUP INT TERM
"$(dirname "$0")/../tests/system/bootstrap.sh" sid "$tmp/tree" systemd=262.1-1 mount
cd "$tmp"

for mark in '#' ';'; do
	printf '%s\n' "$mark a comment" 'net.ipv4.ip_default_ttl = 99' >tree/site.conf
	unshare --net --pid --fork --mount chroot tree sh -c 'mount -t proc proc /proc
		/usr/lib/systemd/systemd-sysctl /site.conf 2>&1
		echo "status $?, value $(cat /proc/sys/net/ipv4/ip_default_ttl)"'
done >seen
cat seen
diff - seen <<'END'
status 0, value 99
/site.conf:1: Line is not an assignment, ignoring: ; a comment
status 1, value 99
END
