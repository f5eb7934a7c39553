# shellcheck shell=sh
# The functions that every script of script.h can call.

wrong() { echo "wrong: $*" >&2; exit 1; }

# expect_output TEXT COMMAND...: the command must succeed and print TEXT, apart from final newlines.
expect_output() {
	_expected=$1
	shift
	_actual=$("$@") || wrong "$* failed with status $?"
	[ "$_actual" = "$_expected" ] || wrong "$* printed '$_actual' instead of '$_expected'"
}

# COMMAND | output_is LINE...: the input must be exactly these lines. This can't see whether the
# command has failed, so use it after a filter such as cut or grep, or with a file.
output_is() { expect_equal "$(printf '%s\n' "$@" .)" "$(cat; echo .)"; }

# expect_equal EXPECTED ACTUAL
expect_equal() { [ "$1" = "$2" ] || wrong "got '$2' instead of '$1'"; }

# expect_failure STATUS WORDS COMMAND...: the command must exit with STATUS, and mention WORDS.
# All that it has printed is then in $printed.
expect_failure() {
	_expected=$1 _words=$2 _actual=0
	shift 2
	printed=$("$@" 2>&1) || _actual=$?
	case $_actual:$printed in
	"$_expected":*"$_words"*) ;;
	*) wrong "$* gave status $_actual and '$printed', instead of $_expected and '$_words'" ;;
	esac
}

# eventually COMMAND...: waits up to a minute for the command to succeed.
eventually() {
	for _ in $(seq 600); do
		"$@" && return
		sleep 0.1
	done
	wrong "this never succeeded: $*"
}
