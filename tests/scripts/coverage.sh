#!/bin/sh
# coverage.sh BUILD: prints a line such as "fs/renamed 83%" for each folder of the product. The
# figure is the share of the lines in the folder's own C files that have run, rounded down.
set -u
find base raft store fs cmd ext -name '*.c' | while read -r file; do
	[ ! -e "$1/${file%.c}.gcno" ] || echo "$1/${file%.c}.gcno"
done | LC_ALL=C xargs gcov --no-output 2>/dev/null | awk -F "[':% ]+" '
	/^File / { folder = $2; if (!sub(/\/[^\/]*\.c$/, "", folder)) folder = ""; next }
	/^Lines executed/ && folder { ran[folder] += int($3 * $5 / 100 + 0.5); all[folder] += $5 }
	{ folder = "" }
	END { for (f in all) printf "%s %d%%\n", f, 100 * ran[f] / all[f] }' |
	LC_ALL=C sort | grep . || { echo "gcov has found no counts in $1" >&2; exit 1; }
