# shellcheck shell=sh
# The scripts of test_erasure.c. See tests/lib/script.h.

# The noise keeps compression from hiding the secrets. web/big keeps its last block.
leak_secrets() {
	mkdir $m1/web
	echo spring >$m1/web/conf
	echo summer >$m1/web/conf
	echo SMALL-SECRET >$m1/web/env
	{ echo LARGE-SECRET; head -c 100000 /dev/urandom; } >big
	cp big $m1/web/big
}

remove_secrets() {
	echo fixed >$m1/web/env
	head -c 20000 /dev/urandom | dd of=big conv=notrunc status=none
	dd if=big of=$m1/web/big bs=20000 count=1 conv=notrunc status=none
}

erase_secrets() {
	ctl1 compact now web/env --yes
	ctl1 compact now web/big --yes
} >/dev/null 2>&1

has_both_secrets() {
	for data; do
		grep -rqa SMALL-SECRET "$data" && grep -rqa LARGE-SECRET "$data" ||
			wrong "$data lacks a secret"
	done
}

# Status 2 means that a file vanished during the search.
lacks() {
	found=0
	grep -rqaE "$@" 2>/dev/null || found=$?
	[ $found = 1 ]
}

is_clean() { lacks '(SMALL|LARGE)-SECRET' "$@"; }

has_the_current_files() {
	for mount; do
		expect_output fixed cat "$mount/web/env"
		cmp big "$mount/web/big"
	done
}

has_only_the_other_history() {
	has_the_current_files "$1"
	expect_output spring cat "$1/web/conf@-1"
	expect_failure 1 'No data available' cat "$1/web/env@$(cat leaked)"
}

# The member's mount and the mirror's keep the old web/big open, until the end.
an_open_version_is_erased_when_it_is_closed() {
	exec 3<$m1/web/big 4<$m2/web/big
	echo fixed >$m1/web/env
	echo short >$m1/web/new
	mv $m1/web/new $m1/web/big
	eventually grep -q short $m2/web/big # A mirror that lags would jump, and revoke the file.
	erase_secrets
	eventually lacks SMALL-SECRET $d1 $d2
	ctl1 snapshot save - >snap 2>/dev/null # A file would be compressed.
	$ctl snapshot restore snap restored >/dev/null 2>&1
	is_clean snap restored
	cmp big - <&3
	cmp big - <&4
	grep -qa LARGE-SECRET $d1/store/data.mdb
	grep -qa LARGE-SECRET $d2/store/data.mdb
	exec 3<&- 4<&-
	eventually is_clean $d1 $d2
}

# damage_cuts PERL: edits LMDB's file, in which the table has the key "ucuts", and recovers.
damage_cuts() {
	perl -0777 -pi -e "$1" $d1/store/data.mdb
	$ctl recover $d1 --yes 2>&1 | grep 'the history of all files' >/dev/null
}

has_no_history() {
	has_the_current_files $m1
	expect_failure 1 'No data available' cat "$m1/web/env@$(cat leaked)"
	expect_failure 1 'No data available' cat "$m1/web/conf@$(cat leaked)"
}

# Each cut has two bounds of nearly 4 KiB.
fill_the_table() {
	dir=deep
	for _ in $(seq 15); do dir=$dir/$(printf %0250d 0); done
	mkdir -p $m1/$dir
	for i in $(seq 100 199); do
		echo old >$m1/$dir/$i
		revision=$(sed -n 's/^revision: *//p' $m1/@status)
		echo new >$m1/$dir/$i
		ctl1 compact now $dir/$i --yes >said 2>&1 || break
		echo $dir/$i@$revision >last
	done
	grep -q 'too many separate paths' said
}

has_the_last_cut() {
	expect_output new cat "$1/$(cut -d@ -f1 last)"
	expect_failure 1 'No data available' cat "$1/$(cat last)"
}
