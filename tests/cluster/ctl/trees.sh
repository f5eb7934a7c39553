# shellcheck shell=sh
# The scripts of test_trees.c. See tests/lib/script.h.

# assert_same_tree [OPTION] A/ B: compares content, modes, owners, and links of both kinds.
assert_same_tree() { expect_output '' rsync -nic -rlpgoDH --delete "$@"; }

assert_log_filters_by_path_and_time() {
	revisions() { ctl2 log --all "$@" | cut -c1; }
	revisions d/ --limit 3 --since 1h | output_is 6 5 3
	revisions 'd/b c' | output_is 6 5
	revisions --since 6 | output_is 6
	expect_output '[]' ctl2 log --all --since 2100-01-01 --output json
	ctl2 log --all dx --output json | sed 's/"20[^"]*Z"/T/' | output_is \
	    '[{"revision":4,"time":T,"node":"n2","user":"root","uid":0,"what":"put",'\
'"message":null,"key":"dx"}]'
	time_of_4=$(ctl2 log --all dx --output json | cut -d'"' -f6)
	revisions --since $time_of_4 | output_is 6 5 4
	expect_output 'added   dx' ctl2 diff 3 $time_of_4 --keys-only
}

write_as_several_users_on_several_nodes() {
	umask 0
	mkdir $m1/d
	cd $m3/d
	setpriv --reuid daemon sh -c 'echo x >a'
	ctl2 put dx 1 >/dev/null
	setpriv --reuid 4711 mv a 'b c'
	ctl1 del 'd/b c' >/dev/null
}

assert_full_log() {
	$1 log --all | cut -d' ' -f1,3- | output_is \
		'6 n1 root delete d/b\ c' \
		'5 n3 4711 rename d/a d/b\ c' \
		'4 n2 root put dx' \
		'3 n3 daemon put d/a' \
		'2 n1 root put d'
}

create_tree_a_and_edited_copy_b() {
	mkdir -p a/dir/sub a/empty
	cd a
	seq 3 >conf
	echo same >same
	seq 3000 >medium
	seq 200000 >large
	echo x >dir/sub/x
	ln medium hard
	ln -s conf link
	mkfifo fifo
	truncate -s 100000 holes
	chown 7:8 conf
	chmod 4750 large

	cp -a ../a ../b
	cd ../b
	sed -i s/2/two/ conf
	chmod 600 conf
	seq 2 9000 >medium
	echo >>large
	rm -r dir fifo
	echo >dir
	mkdir fifo .git
	ln -sf same link
}

create_tree_a_owned_by_4711() {
	mkdir -p a/d
	echo f >a/f
	echo x >a/x
	echo s >a/s
	ln a/f a/hard
	ln -s f a/link
	mkfifo a/fifo
	chown -hR 4711:4712 a
	chown 0 a # publish copies owners only from a directory of root.
	chmod 640 a/f
	chmod 750 a/x
	chmod 3750 a/d
}

publish_chown_and_chmod_behave_like_rsync() {
	create_tree_a_owned_by_4711
	chmod 7754 a/s
	umask 027
	n=0
	for options in --chown=root:root --chown=7 --chown=7: --chown=:daemon \
		'--chown=7:8 --chmod=D755,F644' '--chmod=Fgo-w --chmod=a+rX' --chmod=D2775,F0440 \
		--chmod=Dg+s,ug+w,Fo-w,+X --chmod=a-x,a+X --chmod=u=rw,go= --chmod==rw \
		--chmod=Fug-s,D-t --chmod=g=u,o+g --chmod=u=rws,g=t; do
		n=$((n + 1))
		rsync -aH $options a/ want$n
		ctl1 publish a --to t$n $options >/dev/null 2>&1
		assert_same_tree want$n/ $m1/t$n
		ctl1 publish a --to t$n $options 2>/dev/null | grep -q 'Nothing to change'
	done
}

publish_takes_owner_and_mode_from_the_file_that_it_reads() {
	# The library swaps "exchanged" and "spare" as soon as tallyctl knows the type.
	publish_with_race() {
		ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0 \
			LD_PRELOAD=${ctl%/*}/tests/cluster/exchange_after_stat.so \
			ctl1 publish $1 --to $1 >/dev/null
	}
	mkdir f d
	echo public >f/exchanged
	chown 4711 f/exchanged
	echo secret >spare
	chmod 600 spare
	publish_with_race f
	expect_output secret cat $m1/f/exchanged
	expect_output '0 600' stat -c '%u %a' $m1/f/exchanged

	rm spare
	mkdir d/exchanged
	chown 4711 d/exchanged
	mkdir -m 700 spare
	publish_with_race d
	expect_output '0 700' stat -c '%u %a' $m1/d/exchanged
}
