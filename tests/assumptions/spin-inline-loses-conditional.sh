#!/bin/sh
# Spin rejects a conditional expression as the argument of an inline, if a variable follows the ->.
#
# Expected: an inline is textual substitution, so it takes any expression that a macro takes.
#
# Seen: the argument (c -> a : b) gives a syntax error, although (c -> 1 : 2) works. The message
# names the line of the inline's body, where nothing is wrong, and not the line of the call.
#
# Why it matters: MIN and MAX are usually macros with such an expression, so the cause is not
# visible at either place. Assign the value to a variable first.
#
# Version: Spin 6.5.2 (Debian 12). Output:
#
#   set_by_macro((x > 0 -> x : 2)): accepted
#   set_by_inline((x > 0 -> 1 : 2)): accepted
#   set_by_inline((x > 0 -> x : 2)): a.pml:3, Error: syntax error
#
# Needs gcc, and Debian 12's package source. Fails if the output differs.
set -eu
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
trap 'exit 1' HUP INT TERM
cd "$tmp"
apt-get -qq -o APT::Sandbox::User=root download spin=6.5.2+dfsg-1
dpkg -x spin_*.deb tools

for call in 'macro((x > 0 -> x : 2))' 'inline((x > 0 -> 1 : 2))' 'inline((x > 0 -> x : 2))'
do
	cat >a.pml <<-END
	byte x;
	#define set_by_macro(value) x = value
	inline set_by_inline(value) { x = value }
	init { skip; set_by_$call }
	END
	if tools/usr/bin/spin -a a.pml >said 2>&1; then
		echo "set_by_$call: accepted"
	else
		echo "set_by_$call: $(grep -o -m 1 'a.pml.*syntax error' said)"
	fi
done >seen
cat seen
diff - seen <<'END'
set_by_macro((x > 0 -> x : 2)): accepted
set_by_inline((x > 0 -> 1 : 2)): accepted
set_by_inline((x > 0 -> x : 2)): a.pml:3, Error: syntax error
END
