# shellcheck shell=sh
# The shell tests and scripts of test_paths.c.
#
# - $m1 is the mount of node n1, $d1 its data directory, and ctl1 runs tallyctl on it. Likewise for
#   n2 and so on.
# - $ctl is the path of tallyctl.
# - The line above a test gives its setup, its number of nodes, and any mount options.
# - expect_failure takes an exit status and a part of the message.
# - A running daemon holds a lock on DATA/lock, which begins with its pid.
# - writeback_idle=0 keeps a slow machine from splitting a save into two revisions.
# - 4711 is the uid of an ordinary user.

export source_tree="${source_tree:-$OLDPWD}" ctl m1 m2 d1 d2
# This tallyctl has no --endpoints, so it must find its node.
tallyctl() { $ctl --timeout 30s "$@"; }
# Prints the keys that a PATH covers, in one line.
keys_under() { tallyctl diff 1 "$@" --keys-only | cut -c9- | xargs; }

# Runs a script in a mount namespace that lacks the mounts of other tests.
isolated() {
	unshare -m sh -ec '. "$source_tree/tests/lib/script.sh"
		. "$source_tree/tests/cluster/ctl/test_paths.sh"
		findmnt -rn -t fuse.tallyfs -o TARGET | grep -v "^$PWD/" |
			xargs -rn1 umount -ilc 2>/dev/null || :
		eval "$0"' "$1"
}

# Runs a script in $fake, a FUSE mount of user 4711. That mount names the real node as its source,
# and hangs any process that looks into it.
in_fake_mount() {
	mkdir -p fake
	options=subtype=tallyfs,fd=7,rootmode=40000,user_id=4711,group_id=4711,allow_other
	isolated "fake=$PWD/fake; cd fake; exec 7<>/dev/fuse
		mount -ic -t fuse -o $options $d1 \$fake; $1"
}

# copy_device_number FROM TO: makes the lock file in the data directory TO claim the mount of FROM.
copy_device_number() {
	read -r _ device _ <$1/lock
	read -r pid _ rest <$2/lock
	echo $pid $device $rest >$2/lock
}

# Rolls back a deleted file through the dangling link to it, and then the deleted working directory.
assert_deleted_paths_resolve() {
	revision=$(tallyctl put web/gone 1 --endpoints $m1 | cut -d' ' -f2)
	rm $m1/web/gone
	tallyctl rollback $PWD/dangling $revision --verbose --no-wait | tail -1 |
		output_is "path $m1/web/gone"
	cd $m1/web/conf
	rm -r ../conf
	tallyctl rollback . $revision --verbose --no-wait | tail -1 | output_is "path $m1/web/conf"
	expect_output a ls $m1/web/conf
}

# A path in a bind mount of web leads to keys below web, unless another mount covers it.
assert_bind_mounts_resolve() {
	mkdir bound
	mount --bind $m1/web bound
	expect_output 1 tallyctl get k
	cd bound
	expect_output web/conf/a keys_under conf/a
	mount -t tmpfs none conf
	expect_failure 1 'not in a tallyfs mount' tallyctl log conf
}

# Each keys_under shows which keys a spelling of a path selects. The file named 7 could be mistaken
# for a revision.
tallyctl_resolves_paths_and_symlinks_like_the_shell() {
	mkdir -p $m1/web/conf $m1/conf
	touch $m1/web/conf/a $m1/conf/db $m1/web/7
	ln -s web/conf $m1/short
	ln -s $m1/web outside
	ln -s outside/gone dangling
	expect_output web/7 keys_under $m1/web/7
	expect_output web/7 keys_under $PWD/outside/7
	ctl1 diff 1 conf --keys-only >out
	output_is <out 'added   conf' 'added   conf/db'

	cd $m1/web
	expect_output 'web/conf web/conf/a' keys_under conf
	expect_output 'web/conf web/conf/a' keys_under ./conf/
	expect_output 'conf conf/db' keys_under ../conf
	expect_output 'conf conf/db' keys_under /conf
	expect_output web/7 keys_under ./7
	expect_output web/7 keys_under now 7
	# put takes a key, which does not depend on the working directory.
	tallyctl put k 1 >/dev/null
	expect_output 1 tallyctl get $m1/k
	expect_output conf/db tallyctl get $m1/conf/ --prefix --keys-only

	cd $m1
	expect_output short keys_under short
	expect_output web/conf/a keys_under short/a
	expect_output web/7 keys_under short/../7
	cd ..
	expect_output 1 $ctl --endpoints $m1 get k
}

# The kernel first keeps the old path. It has none once that path is used again. So "." must mean
# old/d both before and after the lookup of the new live/d.
# TEST: cluster_up 2 timeout=30s,writeback_idle=0
a_path_follows_a_working_directory_that_another_machine_has_moved() {
	mkdir -p $m1/live/d $m1/new/d
	touch $m1/live/d/a $m1/new/d/b
	cd $m2/live/d
	mv $m1/live $m1/old
	mv $m1/new $m1/live
	expect_output a ls
	expect_output 'old/d old/d/a' keys_under .
	expect_output b ls $m2/live/d
	expect_output 'old/d old/d/a' keys_under .
	expect_output 'added   old/d/a' env -u PWD $ctl diff 1 a --keys-only
}

a_relative_path_can_lead_into_a_mount() {
	mount=$(basename $m1)
	mkdir new
	echo 1 >new/f
	tallyctl publish new --to $mount/site >/dev/null
	expect_output site ls $m1
	expect_output site/f keys_under $mount/site/f
	expect_output 1 tallyctl get ./$mount/site/f
	cd $mount/site
	expect_output 1 tallyctl get ./f
}

# This is the half that reads. The C test has the refusals.
only_commands_that_read_accept_the_path_of_an_old_version() {
	cd $m1
	# These are the revisions 2, 3 and 4.
	for value in a b c; do echo $value | tallyctl put d/f; done >/dev/null
	expect_output b tallyctl get d/f@-1
	expect_output a tallyctl get d/f@2
	expect_output b tallyctl get d/@3/f
	expect_output a tallyctl get d/f@/2
	expect_output c tallyctl get d/f@now
	expect_output a tallyctl get d/f@-2 --consistency serial
	expect_output d/f tallyctl get d@2/ --prefix --keys-only

	cd d
	changed_lines() { tallyctl diff "$@" | grep '^[-+].$'; }
	changed_lines f@-1 | output_is -b +c
	changed_lines f@-2 f@-1 | output_is -a +b
	changed_lines f@2 f | output_is -a +c
	changed_lines @-1 f | output_is -b +c
	tallyctl blame f@-1 | cut -d' ' -f1,5 | output_is '3 b'
	tallyctl show f@-1 | tail -1 | output_is +b
	tallyctl log f@-1 --all | cut -c1 | output_is 3 2

	# Other names with an at sign are ordinary keys.
	cd $m1
	for key in x@1d getty@a; do tallyctl put $key $key; done >/dev/null
	expect_output x@1d tallyctl get x@1d
	expect_output getty@a tallyctl get getty@ --prefix --keys-only
}

# Each daemon in turn claims the other's mount in its lock file. tallyctl must still reach the right
# one.
tallyctl_ignores_a_daemon_with_a_stale_device_number() {
	echo 1 >$m1/f
	echo 2 >$m2/f
	cp $d1/lock saved
	copy_device_number $d2 $d1
	expect_output 2 tallyctl get $m2/f
	ctl2 doctor | grep -c '^ok  *mount ' | output_is 1

	cat saved >$d1/lock
	copy_device_number $d1 $d2
	expect_output 1 tallyctl get $m1/f
	ctl1 doctor | grep -c '^ok  *mount ' | output_is 1
}

tallyctl_finds_a_node_without_a_mount() {
	isolated "$daemon $PWD/witness -o nomount"'
		trap "kill $(cut -d" " -f1 witness/lock); flock witness/lock true" EXIT
		expect_output "revision 2" tallyctl put k v'
}

# assert_f_at TIME TEXT checks all four ways to name f at that time.
history_paths_and_the_rev_option_accept_the_same_times() {
	assert_f_at() {
		expect_output $2 cat f@$1
		expect_output $2 cat @$1/f
		expect_output $2 tallyctl get f --rev $1
		expect_output $2 tallyctl get f --rev @$1
	}
	chmod 755 .
	cd $m1
	echo old | tallyctl put f >/dev/null
	between=$(date -u +%FT%T.%NZ)
	echo new | tallyctl put f >/dev/null
	assert_f_at $between old
	assert_f_at 0s new
	assert_f_at now new
	expect_output new setpriv --reuid 4711 cat f@0s

	# Names with dates and ages are not reserved, even where the history is gone.
	tallyctl compact now >/dev/null
	for time in 2020-01-01 1h; do
		echo $time >f@$time
		expect_output $time cat f@$time
	done
	echo g >g@now
	echo other >g
	expect_output g cat g@now
	chmod 600 f
	expect_failure 1 '' setpriv --reuid 4711 cat f@0s
}
