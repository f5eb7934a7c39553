# shellcheck shell=sh
# The scripts of test_no_silent_loss.c. Round N saves the text "text-N." as $m1/N/file. Its shell
# leaves its exit status in N.status.

# begin_save N OLD FORM: starts the save, and returns when its program has written and pauses.
begin_save() {
	mkdir $m1/$1
	[ $2 = 0 ] || { echo old >$m1/$1/file && sync $m1/$1/file; }
	cat >generate <<-'END'
		#!/usr/bin/env python3
		import os, sys
		os.write(1, f"text-{sys.argv[1]}.\n".encode())
		open(sys.argv[1] + ".written", "w").close()
		open(sys.argv[1] + ".resume").read()
	END
	chmod +x generate
	mkfifo $1.resume
	file=$m1/$1/file
	case $3 in
	0) save="./generate $1 >$file" ;;
	1) save="./generate $1 >>$file" ;;
	2) save="{ ./generate $1; /bin/true; } >$file" ;;
	3) save="exec 3>$file; ./generate $1 >&3" ;;
	4) save="flock $m1/$1 sh -c './generate $1 >$file'" ;;
	5) save="{ ./generate $1; echo rest; } >$file" ;;
	esac
	(
		status=0
		sh -c "$save" || status=$?
		echo $status >$1.status
	) >$1.out 2>&1 &
	eventually has_written_or_failed $1
}

has_written_or_failed() { [ -e $1.written ] || [ -s $1.status ]; }

end_save() {
	[ ! -e $1.written ] || : >$1.resume
	eventually test -s $1.status
}

revoke_leases() {
	for lease in $(ctl1 lease list | tail -n +2); do
		ctl1 lease revoke $lease >/dev/null
	done
}

has_entries() { [ "$(ctl1 unsaved | wc -l)" = $1 ]; }

has_each_text_once() {
	[ "$(cat $m2/*/file $d1/unsaved/*/content 2>/dev/null | grep text | sort | xargs)" = \
		"text-0. text-1. text-2." ]
}

is_stored() { ctl2 get $1/file 2>/dev/null | grep -qxF "text-$1."; }

is_stored_or_listed() {
	is_stored $1 || ctl1 unsaved diff $1/file 2>/dev/null | grep -qxF "+text-$1."
}

check_save() { [ "$(cat $1.status)" != 0 ] || eventually is_stored_or_listed $1; }
