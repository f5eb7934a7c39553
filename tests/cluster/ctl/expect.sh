# shellcheck shell=sh
# More expectations in the style of tests/lib/script.sh, for the tests of adopt, init and join.
USAGE_ERROR=2 NO_ANSWER=3 # Exit statuses of tallyctl.

file_is() { [ "$(cat $1 2>&1)" = "$2" ]; }
expect_file() { file_is "$@" || wrong "$1 contains '$(cat $1)' instead of '$2'"; }

# expect_words TEXT COMMAND...: like expect_output, with the lines joined by spaces.
expect_words() {
	_words=$1
	shift
	_lines=$("$@") || wrong "$* failed with status $?"
	expect_equal "$_words" "$(printf %s "$_lines" | tr '\n' ' ')"
}

# expect_said PATTERN: exactly one line of the file "said" must match.
expect_said() { [ "$(grep -c -e "$1" said)" = 1 ] || wrong "'$1' is not once in: $(cat said)"; }

# expect_refusal PATTERN COMMAND...: the command must exit with 1, and print one line that matches.
expect_refusal() {
	_pattern=$1
	shift
	expect_failure 1 '' "$@"
	printf '%s\n' "$printed" >said
	expect_said "$_pattern"
}

# expect_error_line WORDS COMMAND...: the command must exit with 1, and print nothing but one line
# with WORDS on stderr.
expect_error_line() {
	_words=$1 _status=0
	shift
	_out=$("$@" 2>said) || _status=$?
	[ "$_status:$_out:$(wc -l <said)" = 1::1 ] || wrong "$* gave $_status: $_out $(cat said)"
	expect_said "$_words"
}

# quietly COMMAND...: the command must succeed. All that it prints goes to the file "said".
quietly() { "$@" >said 2>&1 || wrong "$* failed with status $?: $(cat said)"; }
