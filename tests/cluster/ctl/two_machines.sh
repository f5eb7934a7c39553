# shellcheck shell=sh
# The scripts of test_two_machines.c. They ask n1, unless they take a node's tallyctl.

roles() { cut -d' ' -f1-4 "$m1/@members"; }

# says PATTERN COMMAND: that command of tallyctl prints a matching line, whatever its status.
says() { ctl1 "$2" 2>&1 | grep -E "$1" >/dev/null; }
expect_line() { says "$@" || wrong "no '$1' in: $(ctl1 "$2" 2>&1)"; }

is_whole() { says '^Healthy' status && grep -qx 'tallyfs_alone 0' "$m1/@metrics"; }

expect_alone() {
	eventually says '^Degraded: n1 works alone, so changes are on one disk only\.$' status
	expect_output 'tallyfs_alone 1' grep ^tallyfs_alone "$m1/@metrics"
	expect_line '^warning +majority +n1 works alone' doctor
}

expect_no_quorum() {
	expect_failure 3 'member down n2' ctl1 status
	expect_line '^fault +majority' doctor
	expect_line 'help two-machines' doctor
}

# n2 has rejoined and warns of the changes that it has kept, or else both members refuse each other.
has_settled_with_a_split_brain() {
	says '^n2: ok, but after a possible split brain, store.kept.1 ' status ||
		{ says 'Down: split' status && ctl2 status 2>&1 | grep -q 'Down: split'; }
}

expect_split_brain() {
	expect_failure 3 'Down: split brain' "$1" status
	expect_failure 1 'each member has continued without the other' "$1" doctor
	"$1" doctor | grep MTU | output_is
}

# put_times TALLYCTL COUNT TEXT
put_times() { for _ in $(seq "$2"); do "$1" put f "$3"; done; }

expect_mirror_needs_reset() {
	eventually says '^Degraded: the mirror n3 .*tallyctl mirror reset' status
	expect_failure 1 'mirror reset' ctl1 status
	expect_line 'mirror reset.* on n3' doctor
	expect_failure 1 'mirror reset' ctl3 status
}

# Returns just after the service has compared the files at rest, which undoing an edit causes.
# The service ends before its next periodic comparison, a minute later.
follow_and_edit_f_on_n2() {
	export TALLYCTL_STATE="$PWD/state"
	chmod 755 .
	ctl2 adopt "$PWD/f" --name f >said 2>&1
	timeout 55 $ctl pull --follow "$PWD/f" >log 2>&1 &
	echo $! >follower
	eventually copy_on_n2_is ok
	echo edited >f
	eventually copy_on_n2_is drift
	printf lost >f
	eventually copy_on_n2_is ok
}
copy_on_n2_is() { ctl2 status --verbose 2>&1 | grep -E "^f +n2 +$1" >/dev/null; }
