#!/bin/sh
# lint.sh: checks formatting, line width, who includes whom, banned calls, bare boolean
# arguments, function length, and words that mark unfinished work. It also runs shellcheck and
# pyflakes. It prints
# "file:line: what" for each finding, and then fails.
set -u
cd "$(dirname "$0")/../.." || exit 2
sources=$(find base raft store fs cmd ext tests -name '*.[ch]' | sort)
texts=$(find base raft store fs cmd ext tests docs .ci Makefile ./*.md -type f ! -name '*.gz' \
	2>/dev/null | sort)
bad=0

command -v clang-format >/dev/null || { echo "lint: clang-format is missing: make deps"; exit 2; }
echo "$sources" | xargs -n 50 -P "$(nproc)" clang-format --dry-run -Werror --ferror-limit=3 || bad=1

# Our scripts write `name= other=` for empty values (SC1007), and split the output of commands into
# words on purpose (SC2046). A file without "#!" is sourced, so its variables and `set -e` may come
# from elsewhere (SC2034, SC2154, SC2164), and it runs in dash or bash, which have `local` (SC3043).
# shellcheck disable=SC2086
programs=$(awk 'FNR == 1 && /^#!.*sh$/ { print FILENAME }' $texts)
sourced=$(echo "$texts" | grep -E '\.(ba)?sh$' | grep -vxF "$programs")
check_shell() { xargs -n 8 -P "$(nproc)" shellcheck -S warning -f gcc -e SC1007,SC2046 "$@"; }
echo "$programs" | check_shell || bad=1
echo "$sourced" | check_shell -e SC2034,SC2154,SC2164,SC3043 || bad=1
echo "$texts" | grep '\.py$' | xargs pyflakes3 || bad=1

# A folder includes only from itself and from the folders before it in this list. So the core
# includes nothing from ext/, and neither the folders nor the features form a circle. Tests may
# include anything. Each layer's README.md says what its folders are for.
below() { top=$1; shift; for name; do printf '%s/%s ' "$top" "$name"; done; }
order="base $(below raft core wal transport)
store/mvcc store $(below store command owners history tables apply watch protocol client members \
	snapshot recovery health retention space replica endpoint)
$(below fs inode fuse cache virtual writeback renamed locks owners leased ops inotify) fs
cmd/lib cmd/tallyfs cmd/tallyctl
$(below cmd/tallyctl locate service tree history keys programs cluster backup cli)
cmd/packaging
ext/keep_mount ext/keep_mount/daemon
$(below ext/etcd keys users bolt apply import login api http) ext/etcd $(below ext/etcd daemon ctl)
ext/metrics
ext/reports ext/reports/ctl
$(below ext/mirror tables feed fleet follow endpoint inventory ctl)
$(below ext/adopt wait on_change copy) ext/adopt
ext/setup/join ext/setup ext/setup/ctl
ext/doctor
ext"

# shellcheck disable=SC2086
awk -v order="$(echo $order)" '
function layer(path) { return substr(path, 1, index(path, "/") - 1) }
# A part of a folder, such as store/mvcc/backend, counts as that folder.
function folder(path,    part, count) {
	count = split(path, part, "/")
	if (path ~ /^(ext|cmd\/tallyctl)\// && count > 3) return part[1] "/" part[2] "/" part[3]
	return count > 2 ? part[1] "/" part[2] : part[1]
}
function rank(path) { return ranks[path in home ? home[path] : folder(path)] }
function is_ctl(path) { return path ~ /^(cmd\/tallyctl|ext\/(adopt|doctor|.*\/(ctl|inventory)))/ }
function say(what) { printf "%s:%d: %s\n", FILENAME, FNR, what; found = 1 }
function is_private(header) {
	if (folder(header) in public) return !index(public[folder(header)], " " header " ")
	return header ~ /(\/|_)internal\.h$/
}
BEGIN {
	for (i = split(order, folders, " "); i > 0; i--) ranks[folders[i]] = i
	# The header of a layer ranks with the folder that implements it.
	home["raft/raft.h"] = "raft/core"
	home["store/store.h"] = "store/replica"
	home["cmd/tallyctl/main.c"] = "cmd/tallyctl/cli"
	home["fs/fs.h"] = "fs/inode"
	home["fs/ext.h"] = "fs/fuse"
	home["ext/tables.h"] = "ext/keep_mount"
	# Earlier folders of fs/ may ask these five modules.
	home["fs/renamed/stale_dir.h"] = "fs/cache"
	home["fs/locks/fence.h"] = home["fs/locks/lock_lease.h"] = "fs/writeback"
	home["fs/locks/mirror_locks.h"] = "fs/writeback"
	split("errno inttypes limits stdbool stddef stdint stdlib string", pure, " ")
	for (i in pure) allowed[pure[i] ".h"] = 1
	mvcc = "store/mvcc"
	split("mvcc view dump cost copy cut leap rescue", names, " ")
	for (i in names) public[mvcc] = public[mvcc] " " mvcc "/" names[i] ".h "
	public["raft/core"] = " "
}
layer(FILENAME) == "tests" { next }
FNR == 1 && !rank(FILENAME) { say("add " folder(FILENAME) " to the order of folders") }
/^[ \t]*#[ \t]*include[ \t]*"/ {
	split($0, part, "\""); header = part[2]; here = folder(FILENAME); there = folder(header)
	if (header !~ /\//)
		say("include \"" header "\" by its path from the root")
	else if (layer(header) == "ext" && layer(FILENAME) != "ext")
		say("the core must not include " header ": declare the call in an ext.h")
	else if (!rank(header) || rank(header) > rank(FILENAME))
		say(here "/ comes before " there "/, so it must not include " header)
	else if (layer(header) == "raft" && (layer(FILENAME) ~ /^(fs|cmd)$/ || is_ctl(here)))
		say(here "/ must not include " header)
	else if (is_ctl(here) && there == "cmd/tallyfs")
		say("tallyctl must not include " header ": move what both use to cmd/lib")
	else if (here != there && is_private(header) && !(here ~ /^raft/ && there == "raft/core"))
		say(header " is private to " there "/")
	else if (here == "raft/core" && layer(header) != "raft" &&
	    header !~ /^base\/(alloc|assertion|codec)\.h$/)
		say("raft/core is pure: it must not include " header)
}
/^[ \t]*#[ \t]*include[ \t]*</ {
	header = $0; sub(/^[^<]*</, "", header); sub(/>.*/, "", header); from = layer(FILENAME)
	if (folder(FILENAME) == "raft/core" && !(header in allowed))
		say("raft/core is pure: it must not include <" header ">")
	if (header == "assert.h") say("use ASSERT of base/assertion.h, which is always on")
	if (header ~ /^fuse/ && from != "fs" && from != "cmd" && FILENAME !~ /^ext\/keep_mount/)
		say(from "/ must not see FUSE")
	if (header == "lmdb.h" && folder(FILENAME) != mvcc) say("only " mvcc " sees LMDB")
}
END { exit found }' $sources || bad=1

# Files of tallyctl share headers, so the order is also checked on their calls. The first pass finds
# the definitions. The second prints each caller and callee, among which tsort finds any circle.
ctl=$(find cmd/tallyctl ext/adopt ext/doctor ext/*/ctl ext/mirror/inventory -name '*.c' \
	! -name main.c | sort)
# shellcheck disable=SC2086
calls=$(awk -v order=" $(echo $order) " '
function rank(path) { sub(/\/[^\/]*$/, "", path); return index(order, " " path " ") }
!second && /^[a-z]/ && !/^static/ && match($0, /[a-z0-9_]+\(/) {
	defined[substr($0, RSTART, RLENGTH - 1)] = FILENAME
}
second && !/^[ \t]*\/?\* / && !/^#/ {
	gsub(/"([^"\\]|\\.)*"|\/\*.*|(struct |\.|->)[a-z0-9_]+/, "")
	for (i = split($0, word, /[^A-Za-z0-9_]+/); i > 0; i--) {
		if (!(word[i] in defined)) continue
		# Such a call goes through cmd/tallyctl/ext.h.
		if (FILENAME ~ /^cmd/ && defined[word[i]] ~ /^ext/) continue
		print FILENAME, defined[word[i]]
		if (rank(defined[word[i]]) <= rank(FILENAME)) continue
		printf "%s:%d: %s() is in a later folder\n", FILENAME, FNR, word[i] >"/dev/stderr"
		found = 1
	}
}
END { exit found }' $ctl second=1 $ctl) || bad=1
echo "$calls" | tsort >/dev/null || { echo "these files call each other in a circle"; bad=1; }

# This check looks for calls in code, not in comments or strings. A function reaches from "{" to "}"
# in column 0, and the line of its name counts too.
# shellcheck disable=SC2086
awk '
function say(line, what) { printf "%s:%d: %s\n", FILENAME, line, what; found = 1 }
# Returns the line without strings, character constants and comments. `inside` carries an open
# comment to the next line.
function code(line,    out, at) {
	out = ""
	while (line != "") {
		if (inside) {
			if (!(at = index(line, "*/"))) return out
			line = substr(line, at + 2); inside = 0
		} else if (match(line, /^"([^"\\]|\\.)*"/) ||
		    match(line, /^\047([^\047\\]|\\.)*\047/)) {
			out = out "0"; line = substr(line, RLENGTH + 1)
		} else if (substr(line, 1, 2) == "/*") {
			inside = 1; line = substr(line, 3)
		} else if (substr(line, 1, 2) == "//") {
			return out
		} else {
			at = match(line, /["\047\/]/) ? RSTART : length(line) + 1
			if (at == 1) at = 2
			out = out substr(line, 1, at - 1); line = substr(line, at)
		}
	}
	return out
}
# Reports true or false as a whole argument, or as a whole item of an initializer, because the
# reader can only guess what it means. A call may span lines, so the last two tokens are kept, and
# for each open bracket the token before it.
function check_booleans(line,    token) {
	while (match(line, /[A-Za-z0-9_]+|[^ \t\\]/)) {
		token = substr(line, RSTART, RLENGTH); line = substr(line, RSTART + RLENGTH)
		if (last ~ /^(true|false)$/ && before ~ /^[({,]$/ && token ~ /^[)},]$/ &&
		    callee[depth] !~ not_ours)
			say(FNR, "a bare " last ": use an enum, two functions or a field name")
		if (token == "(" || token == "{") callee[++depth] = last
		if (token == ")" || token == "}") depth--
		before = last; last = token
	}
}
BEGIN {
	not_ours = "^(while|atomic_[a-z_]+|assert_int_equal|memchr)$"
	banned = "strcpy|strcat|sprintf|vsprintf|gets|strtok|atoi|atol|atoll|atof" \
		"|system|popen|alloca|sleep|usleep"
}
FNR == 1 { inside = 0; begin = 0; allocated = 0; depth = 0 }
{ text = code($0); check_booleans(text) }
match(text, "(^|[^A-Za-z0-9_])(" banned ")[ \t]*\\(") {
	call = substr(text, RSTART, RLENGTH); gsub(/[^a-z]/, "", call)
	say(FNR, call "() is banned")
}
text ~ /(^|[^A-Za-z0-9_])(malloc|calloc|realloc|reallocarray|strn?dup)\(/ { allocated = FNR }
text ~ /^[ \t]*abort\(\);/ && allocated && FNR - allocated <= 4 && FILENAME !~ /^tests\// {
	say(FNR, "abort() after an allocation: use base/alloc.h")
}
text ~ /^[ \t]*typedef[ \t]+(struct|union|enum)[^A-Za-z0-9_]/ {
	say(FNR, "no typedef of a struct, union or enum")
}
/^\{/ { begin = FNR }
/^\}/ {
	if (begin && FNR - begin + 2 > 60)
		say(begin, "a function of " FNR - begin + 2 " lines; at most 60")
	begin = 0
}
END { exit found }' $sources || bad=1

# The state of a writeback and of a held save is private, and one file decides when bytes are
# dropped.
if grep -rn 'writeback\.[a-z_]\{3\}' fs ext/keep_mount --include='*.c' |
	grep -v '^fs/[a-z]*/writeback[a-z_]*\.c:'
then
	echo "use the functions of fs/inode/writeback_state.h or fs/writeback/writeback.h"
	bad=1
fi
if grep -rnE '(->|\.)held\.[a-z]|struct held_save' fs ext/keep_mount --include='*.c' |
	grep -vE '^(fs/writeback/held_save|fs/inode/held_state|ext/keep_mount/keeper)\.c:'
then
	echo "use the functions of fs/inode/held_state.h or fs/writeback/held_save.h"
	bad=1
fi
if grep -rn 'file_discard' fs ext/keep_mount --include='*.c' |
	grep -v '^fs/inode/file\.c:\|/writeback_drop\.c:'
then
	echo "only fs/writeback/writeback_drop.c drops bytes"
	bad=1
fi

# shellcheck disable=SC2086
awk '
/(^|[^A-Za-z0-9_])(T[O]DO|F[I]XME|X[X]X|H[A]CK)([^A-Za-z0-9_]|$)/ {
	printf "%s:%d: unfinished work: %s\n", FILENAME, FNR, $0; found = 1
}
/[ \t]+$/ && FILENAME !~ /\.md$/ {
	printf "%s:%d: blanks at the end of the line\n", FILENAME, FNR; found = 1
}
END { exit found }' $texts || bad=1

# A line of any text file has at most 100 columns. A tab counts up to the next multiple of 8.
# Exempt are tables and code blocks in Markdown, what a mutant quotes or names, and data:
# JSON, golden traces and the fixtures of each release.
# shellcheck disable=SC2046,SC2086
wrapped=$(grep -Il '' $texts .clang-format .clang-tidy .gitignore |
	grep -Ev '\.json$|/golden/|^tests/fixtures/[^/]+/')
# shellcheck disable=SC2086
awk '
FNR == 1 { fenced = 0 }
/^ *```/ { fenced = !fenced }
FILENAME ~ /\.md$/ && (fenced || /^(\||    )/) { next }
FILENAME ~ /\.mutants$/ && /^([-+]|kill) / { next }
{
	width = 0
	for (i = 1; i <= (count = split($0, cell, "\t")); i++) {
		width += length(cell[i])
		if (i < count) width += 8 - width % 8
	}
	if (width <= 100) next
	printf "%s:%d: %d columns; at most 100\n", FILENAME, FNR, width; found = 1
}
END { exit found }' $wrapped || bad=1

# Only the files that wire the server together see struct store, and the struct stays small.
for file in $(grep -rl '#include "store/replica/internal.h"' base raft store fs cmd ext); do
	case $file in
	store/replica/server.c | store/replica/loop.c | store/replica/*_io.c) ;;
	*) echo "$file: only server.c, loop.c and the _io files include its internal.h"; bad=1 ;;
	esac
done
limit_fields() {
	fields=$(sed -n "/^struct $2 {/,/^};/p" "$1" | sed 's,/\*.*,,' |
		grep -v '^[[:space:]]*\*' | grep -v '^};' | tr -cd ';,' | wc -c)
	[ "$fields" -ge 1 ] && [ "$fields" -le "$3" ] ||
		{ echo "$1: struct $2 has $fields fields; at most $3"; bad=1; }
}
limit_fields store/replica/internal.h store 40
# An option of one command belongs beside its code (OWN in cmd/tallyctl/command.h).
limit_fields cmd/tallyctl/ctl.h ctl_options 30
# New state of fs/ belongs in the internal.h of its folder, which no other header may pass on.
limit_fields fs/fuse/mount.h fs 30
# The state of one FUSE operation belongs in its own struct, in fs/fuse/request_state.h.
limit_fields fs/fuse/request.h request 34
if grep -rnE '#include "fs/(fuse|cache|writeback|locks)/internal\.h"' fs --include='*.h'; then
	echo "only .c files include the state of their folder"
	bad=1
fi

for folder in $order; do
	count=$(find "$folder" -maxdepth 1 -name '*.c' | wc -l)
	[ "$count" -le 40 ] || { echo "$folder: $count .c files; at most 40"; bad=1; }
done

# Each planted bug quotes a piece of code that its layer and ext/ have exactly once, whatever the
# white space.
for file in tests/mutants/*.mutants; do
	layers=$(basename "$file" .mutants)
	[ -d "$layers" ] || layers="raft store"
	# shellcheck disable=SC2086
	find $layers ext -name '*.c' -exec cat {} + | tr -d ' \t\n' | awk '
	NR == FNR { code = $0; next }
	/^[a-z0-9-]+: / { name = $1 }
	/^- / {
		piece = substr($0, 3); gsub(/[ \t]/, "", piece); at = index(code, piece)
		if (at && !index(substr(code, at + 1), piece)) next
		printf "%s:%d: %s the code is not there exactly once\n", FILENAME, FNR, name
		found = 1
	}
	END { exit found }' - "$file" || bad=1
done

# A shell test runs only if it is in a file test_NAME.sh, and if test_NAME.c, where there is one,
# asks for it. The program itself checks the rest (tests/lib/shell_tests.h).
if grep -rn '^# TEST:' tests --include='*.sh' | grep -v '^tests/cluster/[^/]*/test_[^/:]*\.sh:'
then
	echo "only tests/cluster/*/test_*.sh can declare tests"
	bad=1
fi
for script in tests/cluster/*/test_*.sh; do
	source=${script%.sh}.c
	[ -e "$source" ] || continue
	grep -qE 'return (RUN_SHELL_AND_C_TESTS|shell_tests_run)\(' "$source" ||
		{ echo "$source: use RUN_SHELL_AND_C_TESTS, or $script does not run"; bad=1; }
done

# Only a release runs the tests in virtual machines, so a renamed test is noticed here instead.
while read -r program pattern wanted; do
	case $program:$pattern in '#'* | : | *:'*') continue ;; esac
	name=$(echo "$pattern" | sed 's/\*/[a-z0-9_]*/g')
	count=$({ grep -s '^static void ' "tests/$program.c"
		grep -s -A1 '^# TEST:' "tests/$program.sh"; } |
		grep -cE "^(static void $name\(void|$name\(\))")
	[ "$count" = "$wanted" ] && continue
	echo "tests/vm/tests.list: $pattern matches $count tests of $program, not $wanted"
	bad=1
done <tests/vm/tests.list

[ $bad -eq 0 ] && echo "lint: $(echo "$sources" | wc -l) files are clean"
exit $bad
