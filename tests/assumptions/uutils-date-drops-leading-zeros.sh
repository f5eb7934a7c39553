#!/bin/sh
# The date of uutils drops the leading zeros of a fraction that has a width, such as %6N.
#
# Expected: `date +%s.%6N` prints the time with six digits after the point, as GNU's date does.
#
# Seen: 50 ms after a second, the result reads as 500 ms after it. A plain %N is correct.
#
# Why it matters: one such timestamp in ten is up to 0.9 s late, so `journalctl --since` misses the
# lines that it should find. tallyctl therefore passes the time to its recipes in a variable.
#
# Version: rust-coreutils 0.12.0-1 (Debian sid).
#
# Needs root and mmdebstrap. Fails if the output differs from that at the end of this file.
set -eu
tmp=$(mktemp -d)
trap 'rm -rf --one-file-system "$tmp"' EXIT
trap 'exit 1' HUP INT TERM
"$(dirname "$0")/../tests/system/bootstrap.sh" sid "$tmp/tree" rust-coreutils=0.12.0-1
cd "$tmp"

for date in /usr/bin/date /usr/lib/cargo/bin/coreutils/date; do
	echo "$date: $(chroot tree $date -d @1000.05 '+%s.%6N %s.%N')"
done >seen
cat seen
diff - seen <<'END'
/usr/bin/date: 1000.050000 1000.050000000
/usr/lib/cargo/bin/coreutils/date: 1000.500000 1000.050000000
END
