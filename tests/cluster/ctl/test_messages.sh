# shellcheck shell=sh
# The shell tests and scripts of test_messages.c.
#
# - $m1 is the mount of node n1, $d1 its data directory, and ctl1 runs tallyctl on it.
# - $ctl is the path of tallyctl.
# - The line above a test gives its setup, its number of nodes, and any mount options.
# - expect_failure takes an exit status and a part of the message.

# change PATH OPTION...: publishes a new version of the file PATH/f.
change() {
	mkdir -p tree
	echo line >>tree/f
	ctl1 publish tree --to "$@" >/dev/null
}

# messages COMMAND...: prints the distinct messages in the JSON of a log.
messages() { "$@" --json | grep -o '"message":"[^"]*"' | cut -d'"' -f4 | uniq; }
has_message() { messages ctl1 log | grep -q "$1"; }

# The revisions 2 to 6 have the messages "the first", the longest one allowed, "undone", "back" and
# none. Compacting at 4 leaves only the changes after it.
# TEST: cluster_up 1 timeout=30s
publish_undo_and_rollback_record_a_message_until_compaction() {
	longest=$(printf %0200d 0)
	change app -m 'the first'
	change app --message "$longest"
	ctl1 undo app -m undone >/dev/null
	ctl1 rollback app 3 -m back >/dev/null
	change app
	messages ctl1 log | output_is back undone "$longest" 'the first'
	messages ctl1 log --all | output_is back undone "$longest" 'the first'
	ctl1 log app/f | cut -d' ' -f7- | output_is '' back undone "$longest" 'the first'
	ctl1 show 4 | grep -c 'app/f undone$' | output_is 1
	ctl1 compact 4 >/dev/null
	messages ctl1 log --all | output_is back
}

# TEST: cluster_up 1 timeout=30s
a_message_is_one_short_line_and_is_printed_escaped() {
	for bad in '' "$(printf 'a\nb')" "$(printf %0201d 0)"; do
		expect_failure 2 'one line of 1 to 200 bytes' change app -m "$bad"
	done
	change app -m "$(printf 'a\033[2J \377')"
	ctl1 log app/f | cut -d' ' -f7- | output_is 'a\033[2J \377'
	ctl1 log app/f --json | grep -ci '"message":"a\\u001b' | output_is 1
}

# TEST: cluster_up 1 timeout=30s
an_expired_confirmation_explains_itself() {
	change app --confirm 1s -m risky
	eventually has_message 'confirm expired'
	has_message risky
}

# The second publish also changes the directory above the mirror's path.
publish_inside_and_next_to_the_mirrored_path() {
	change top/web -m visible
	cp -a "$m1/top" top
	chmod 751 top
	echo >top/private
	ctl1 publish top --to top -m hidden >/dev/null
}

is_watched() { ctl1 publish tree --to app --verbose | grep -q '^1 of 1 on-change'; }

# on-change runs a command after each change, which fails once the file "broken" exists. Status 4
# means that a change is committed, but not in effect everywhere.
# TEST: cluster_up 1 timeout=30s
undo_and_rollback_wait_for_reloads_and_show_who_is_late() {
	change app
	change app
	$ctl on-change "$m1/app" -- test ! -e "$PWD/broken" >watched 2>&1 &
	trap 'kill $!' EXIT
	eventually is_watched
	TERM=xterm script -qec "$ctl --endpoints $d1 undo app" shown </dev/null >/dev/null
	grep -q 'waiting for n1' shown
	grep -q 'is loaded on n1' shown
	: >broken
	expect_failure 4 '0 of 1 on-change' ctl1 rollback app 3 --verbose
	expect_failure 4 '"handled":0' ctl1 undo app --json
}
