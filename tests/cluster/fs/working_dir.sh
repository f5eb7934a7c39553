# shellcheck shell=sh
# The scripts of test_working_dir.c.

tests=$OLDPWD/tests

cwd_is() { [ "$(env pwd -P 2>&1)" = "$1" ]; }

enter_site_on_node_2() {
	mkdir -p $m1/site/sub $m1/next/sub
	eventually test -d $m2/next/sub
	cd $m2/site
}

replace_site_on_node_1() {
	mv $m1/site $m1/old
	mv $m1/next $m1/site
}

a_cwd_follows_a_remote_rename_on_a_read_only_mount() {
	enter_site_on_node_2
	replace_site_on_node_1
	eventually cwd_is $m2/old
}

assert_cwd_follows_compacted_rename() {
	mirror_pid=$1
	enter_site_on_node_2
	kill -STOP $mirror_pid
	(
		trap 'kill -CONT $mirror_pid' EXIT
		# The mirror may have a long poll open, which is answered with the first change.
		chmod 751 $m1
		chmod 755 $m1
		replace_site_on_node_1
		ctl1 compact $(sed -n 's/^revision: //p' $m1/@status) >/dev/null
	)
	eventually cwd_is $m2/old
}

a_remote_exchange_moves_submounts_with_their_directories() {
	mkdir -p $m1/site/sub $m1/next/sub
	unshare -m sh -e <<-END
		. '$tests/lib/script.sh'
		cd $m2/site
		mount -t tmpfs one sub
		mount -t tmpfs two ../next/sub
		python3 -c 'import ctypes, sys
		AT_FDCWD, RENAME_EXCHANGE = -100, 2
		sys.exit(ctypes.CDLL(None).renameat2(
		    AT_FDCWD, b"$m1/site", AT_FDCWD, b"$m1/next", RENAME_EXCHANGE))'
		both_have_moved() {
			grep -c -e '^one $m2/next/sub ' -e '^two $m2/site/sub ' /proc/mounts |
				grep -qx 2
		}
		eventually both_have_moved
	END
}

# The program mounts a tmpfs below a, b, site and next, and the other node renames all four.
# It prints the events (- moved from, + moved to, ! other), and then the mounts that are left.
late_replays_keep_the_mounts_below_moved_directories() {
	mkdir tree
	seq -f tree/%g 3000 | xargs touch
	expect_output '-a +a2 !gone -b +gone -site +old -next +site
was-a was-b was-site was-next' \
		timeout 100 unshare -m python3 $tests/cluster/fs/late_replays.py $m1 $m2 $ctl $d1
}
