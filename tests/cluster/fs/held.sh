# shellcheck shell=sh
# The scripts of test_held.c.

as_user() { setpriv --reuid=54321 --regid=54321 --clear-groups "$@"; }

# Syncs and locks each file through read-only descriptors, as a user and as root.
sync_and_lock_as_readers() {
	for file; do
		for as in as_user ''; do
			$as sh -ec '
				exec 4<$0
				sync $0
				sync -d $0
				flock -s 4
				flock -u 4
				flock -s 4
				exec 4<&-
				exec 4<$0
				flock -x 4
				exec 4<&-
				exec 4<$0
				flock -x 4
				flock -u 4' $file
		done
	done
}

a_closed_save_is_ordered_before_later_operations() {
	for i in $(seq 10); do
		echo $i >$m1/f
	done
	expect_output 10 cat $m2/f
	expect_output 7 cat $m2/f@-3

	# Each save of x keeps the daemon busy while the next file is closed.
	for i in 1 2 3; do
		echo x >$m1/x
		echo $i >$m1/g$i
		# shellcheck disable=SC2010 # The listing itself is under test.
		ls $m2 | grep -qx g$i

		echo x >$m1/x
		echo y >$m1/g$i
		ctl2 put g$i z >/dev/null
		expect_output z cat $m1/g$i

		echo x >$m1/x
		echo $i >$m1/h
		expect_output $i ctl2 get h
	done

	echo 1 >$m1/k
	echo 2 >$m1/k
	echo 3 >>$m1/k
	content=$(cat $m2/k)
	expect_equal "$(printf '2\n3')" "$content"
	: >$m1/k
	test ! -s $m2/k
}

# Builtins do the first read after each save, so that the daemon gets no time to catch up.
a_serial_mount_shows_the_revision_of_its_own_save() {
	for i in 1 2 3; do
		echo a$i >$m1/g
		echo b >$m1/g
		read -r previous <$m1/g@-1
		expect_equal a$i "$previous"
	done
	for i in 1 2 3; do
		echo $i >$m1/g
		echo c >$m1/g
		while read -r field value; do
			test $field != revision: || revision=$value
		done <$m1/@status
		expect_output c cat $m1/g@$revision
	done
}

# The user holds a write to the last byte of six files of 8 MiB. The user's share is 32 MiB.
held_saves_cannot_exceed_a_users_share_of_the_quota() {
	mkdir -m 777 $m1/t
	as_user bash -ec '
		for i in {1..6}; do
			truncate -s 8M $1/$i
			exec {fd}<>$0/$i
			: >&$fd
			dd of=/dev/null skip=8388607 count=0 bs=1 status=none <&$fd
			echo >&$fd
			truncate -s 0 $1/$i
		done' $m1/t $m2/t
	test $(cat $m2/t/* | wc -c) -le $((32 << 20))
}

# A user tries create, link and rename on the other spelling of three names. Each try may fail.
try_to_take_escaped_names() {
	as_user sh -c '
		for name in $1/%excl= $1/%held= $0/%local=; do
			touch $name
			ln $0/own $name
			ln $1/own $name
			cp $0/own $0/x
			mv ${name%/*}/x $name
		done
		true' $m1/t $m2/t 2>/dev/null
}
