#!/bin/sh
# run.sh [FLAG...]: runs clang-tidy, with these compiler flags, on each C file below the current
# directory's layers that is not exempt. `make tidy` calls it, and .clang-tidy has the checks.
#
# tests/tidy/exempt.list names the files of version 0.9.0, and never grows. It is a list, because a
# shallow checkout or an archive has no history to ask. A file that has moved stays exempt: an entry
# whose path is gone counts for one unlisted file with the same name. If you change a file's name,
# change it in the list too.
set -eu
list=tests/tidy/exempt.list

new=$(find base raft store fs cmd ext tests -name '*.c' | LC_ALL=C sort | awk '
function name(path) { sub(/.*\//, "", path); return path }
NR == FNR { listed[$0] = 1; gone[name($0)]++; next }
$0 in listed { gone[name($0)]--; next }
{ unlisted[++count] = $0 }
END { for (i = 1; i <= count; i++) if (gone[name(unlisted[i])]-- <= 0) print unlisted[i] }
' $list -)

# -w leaves warnings to the compiler that builds. Without carets, clang prints no count of them.
printf %s "$new" | xargs -r -I {} -P "$(nproc)" "${CLANG_TIDY:-clang-tidy}" --quiet \
	--warnings-as-errors='*' {} -- -isystem tests/tidy "$@" -w -fno-caret-diagnostics || {
	echo "tidy: fix these findings, or mark a false one with /* NOLINT(check): why */;" \
		"if you have only renamed the file, rename it in $list too"
	exit 1
}
echo "tidy: $(echo "$new" | grep -c .) new files are clean"
