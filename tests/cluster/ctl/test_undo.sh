# shellcheck shell=sh
# The shell tests and scripts of test_undo.c.
#
# - $m1 is the mount of node n1, and $d1 its data directory. Likewise for n2 and so on.
# - $ctl is the path of tallyctl.
# - The line above a test gives its setup, its number of nodes, and any mount options.
# - expect_failure takes an exit status and a part of the message.
# - A running daemon holds a lock on DATA/lock, which begins with its pid.
# - writeback_idle=0 keeps a slow machine from splitting a save into two revisions.
# - 4711 is the uid of an ordinary user.

# Each script starts in the mount of n1, where `ctl` finds its node. $tmp is a local directory.
tmp=$PWD
cd "$m1"
ctl() { $ctl --timeout 30s "$@"; }
latest_revision() { ctl log . --all --limit 1 | cut -d' ' -f1; }

# A tool has changed $1/f from "old" to "new". f@-1, the log and undo must treat that as one step,
# whatever temporary files it used.
assert_one_save() {
	cd $1
	expect_output old cat f@-1
	expect_output old setpriv --reuid 1234 cat f@-1
	ctl log . --limit 1 -p | grep -o 'content.*\|^[-+][a-z].*' |
		output_is "content $1/f" -old +new
	ctl undo . >/dev/null
	expect_output f ls -A
	expect_output old cat f
}

create_new_version_as_file_tar_and_git() {
	mkdir $tmp/src
	cd $tmp/src
	echo new >f
	tar cf ../f.tar f
	git init -q
	git add f
	git -c user.name=a -c user.email=a@b commit -qm new
}

describe_tree() {
	(
		cd $1
		find . -printf '%p %M %U %G %n %l\n' | sort
		cksum sub/large sub/a
		getfattr -dm 'colour|acl' sub/a sub/large
	)
}

# TEST: cluster_up 2 allow_other,timeout=30s,writeback_idle=0,acl
undo_restores_every_file_type_and_can_itself_be_undone() {
	# With d/sub itself, these are 8 paths.
	mkdir -p d/sub/deep
	cd d/sub
	head -c 9000000 /dev/urandom >large
	ln -s large link
	echo 1 >a
	ln a b
	mkfifo fifo
	echo 2 >x.tmp
	chown 12:34 a deep
	chmod 2750 deep
	setfacl -m u:77:r a
	setfattr -n user.colour -v red large
	describe_tree $m1/d >$tmp/before

	cd $m2
	ctl del d/sub --recursive >/dev/null
	ctl undo d --dry-run | grep -c '^added' | output_is 8
	expect_output '' ls d
	ctl undo d --verbose >$tmp/said
	describe_tree $m2/d | diff $tmp/before -
	ctl $(sed -n 's/^to undo this: tallyctl //p' $tmp/said) | grep -c '^deleted' | output_is 8
	expect_output '' ls d

	# Undoing one revision keeps a later change of another file.
	cd $m1
	echo 1 >f
	chmod 600 $m2/f
	chmod_revision=$(ctl log $m2/f --limit 1 | cut -d' ' -f1)
	echo 2 >g
	ctl show $chmod_revision | tail -1 | output_is 'changed f (mode 0644 -> 0600)'
	ctl undo $chmod_revision >/dev/null
	expect_output 644 stat -c %a f
	expect_output 2 cat g
	echo 3 >f
	expect_failure 1 'changed again' ctl undo $chmod_revision
}

# A user gains write access to root's file, and keeps it open while root restores it. Each of four
# ways to gain access is combined with each of three ways to restore. A later write to the
# descriptor must not reach the file.
# TEST: cluster_up 1 allow_other,timeout=30s,writeback_idle=0
a_users_open_descriptor_cannot_write_to_a_restored_file() {
	mkdir $tmp/src
	echo good >$tmp/src/f
	n=0
	for grant_access in 'cp f t; chown 1234 t; mv t f' 'cp f t; chmod 664 t; mv t f' \
		'chown 1234 f' 'chmod 666 f'; do
		for restore in 'undo $after' 'rollback . $before' 'publish $tmp/src --to .'; do
			n=$((n + 1))
			ctl publish $tmp/src --to $m1/d$n >/dev/null
			cd $m1/d$n
			before=$(latest_revision)
			eval "$grant_access"
			after=$(latest_revision)
			exec 3>>f # This stands for the user's descriptor.
			eval "ctl $restore" >/dev/null 2>&1
			(echo evil >&3) 2>/dev/null || :
			exec 3>&-
			expect_output '644 0' stat -c '%a %u' $PWD/f
			expect_output good cat $PWD/f
		done
	done
}

# Publishes $tmp/src in a new place, enters it, and replaces d by a directory with MODE and OWNER.
publish_and_replace_d() {
	ctl publish $tmp/src --to $m1/$1-$2/top >/dev/null
	cd $m1/$1-$2/top
	ctl del $PWD/d --recursive >/dev/null
	mkdir -m $1 d
	chown $2 d
	mkdir d/sub
}

# The secret was in a directory of root with mode 750. Its replacement has another owner, a wider
# mode, or another group. Only a narrower one is accepted.
# TEST: cluster_up 1 allow_other,timeout=30s,writeback_idle=0
undo_refuses_to_restore_a_file_into_a_less_private_directory() {
	mkdir -p $tmp/src/d/sub
	chmod 750 $tmp/src/d
	echo >$tmp/src/d/sub/secret
	for mode_and_owner in '700 1234' '755 root' '750 root:1234'; do
		publish_and_replace_d $mode_and_owner
		expect_failure 1 'top/d has been replaced' ctl undo d/sub/secret
		expect_output '' ls d/sub
	done
	publish_and_replace_d 700 root
	ctl undo d/sub/secret >/dev/null
	expect_output secret ls d/sub
}

# Each lookup compares 480 MiB, while the kernel keeps writers out of the directory.
# TEST: cluster_up 1 allow_other,timeout=30s,writeback_idle=0
too_many_expensive_history_lookups_fail_with_ebusy() {
	# Make 30 versions of 8 MiB that differ only in their last 4 bytes, as separate files, which
	# share no block.
	for i in $(seq 30); do
		{ head -c 8M /dev/zero | tr '\0' x; printf %4d $i; } >new && mv new f
	done
	# Some of 100 parallel lookups are refused. A later one works.
	seq -f f@-%g 100 199 | setpriv --reuid 1234 xargs -P100 -n1 stat 2>&1 |
		grep -o 'resource busy' | uniq | output_is 'resource busy'
	expect_output '  29' setpriv --reuid 1234 tail -c4 f@-1
}

# Each change is made with another login uid, as after sudo. The login is shown only if root has
# made the change.
# TEST: cluster_up 1 allow_other,timeout=30s,writeback_idle=0
blame_and_log_show_the_login_user_behind_root() {
	logged_in_as() { sh -c "echo $1 >/proc/self/loginuid; $2"; }
	root=0 daemon=1 bin=2 nameless=4711
	logged_in_as $daemon 'printf "a\nb\nc\n" >f'
	logged_in_as $nameless 'sed -i "s/b/B\nB2/" f'
	logged_in_as $root 'sed -i 1d f'
	logged_in_as $bin "printf 'B\nB2\nc\nd\n' | $ctl put f" >/dev/null
	logged_in_as $daemon 'chmod 666 f'
	logged_in_as $daemon "setpriv --reuid $bin sh -c 'echo e >>f'"
	ctl blame f | cut -d' ' -f3- | output_is \
		'n1 4711 (as root) B' \
		'n1 4711 (as root) B2' \
		'n1 daemon (as root) c' \
		'n1 bin (as root) d' \
		'n1 bin e'
	ctl log f --limit 2 | cut -d' ' -f4- | output_is 'bin content f' 'daemon (as root) mode f'
}

history_commands_accept_git_and_journalctl_style_arguments() {
	mkdir -m 777 d
	echo 1 >d/f
	echo t >d/today
	chmod 666 d/f
	setpriv --reuid 4711 sh -c 'echo 2 >d/f; true'
	echo x >other
	expect_output x ctl get other

	# show and diff default to the latest change, and need no external program.
	PATH= ctl show | grep '^[-+].$' | output_is +x
	PATH= ctl show d | grep '^[-+].$' | output_is -1 +2
	PATH= ctl diff d/f | grep '^[-+].$' | output_is -1 +2

	ctl log -n 1 --user 4711 | cut -d' ' -f6 | output_is d/f
	ctl log --all -n 1 --user 4711 | cut -d' ' -f6 | output_is d/f
	expect_output '' ctl log -n 0
	expect_output '' ctl log d --user nobody 2>/dev/null
	# "today" is a file here, not a time.
	(cd d; expect_output 'added   d/today' ctl diff 1 today --keys-only)

	# --since honours a time zone offset. A pipe gets UTC.
	export TZ=XYZ-9
	ctl log --since $(date -Is -d -1hour) other | grep -c 'Z n1' | output_is 1
	expect_output '' ctl log --since $(TZ=XYZ+9 date -Is -d +1hour) 2>/dev/null
}

# `log -f -n 2` must print the last two changes, and then each new one.
assert_log_follows_new_changes() {
	next_path() { read -r line; echo ${line##* }; }
	mkfifo $tmp/pipe
	$ctl log -f -n 2 >$tmp/pipe &
	trap 'kill $!' EXIT
	exec <$tmp/pipe
	expect_output d/f next_path
	expect_output other next_path
	mkdir new
	expect_output new next_path
	mkdir dd
	expect_output dd next_path
}

# d2 is created before d/e, and has the same prefix. Only the watch of the whole mount may report
# it.
assert_watch_covers_only_its_directory() {
	first_event() {
		rm $tmp/pipe
		mkfifo $tmp/pipe
		$ctl watch $1 --rev $since >$tmp/pipe &
		grep -om1 'd2\|d/e' $tmp/pipe
		kill $! 2>/dev/null || :
	}
	since=$(($(latest_revision) + 1))
	mkdir d2 d/e
	cd d
	for spelling in d d/ .; do
		expect_output d/e first_event $spelling
	done
	expect_output d2 first_event $m1
}

# The long names make the change span several pages.
# TEST: cluster_up 1 allow_other,timeout=30s,writeback_idle=0
a_large_change_is_one_row_of_the_log() {
	mkdir -p $tmp/t/a
	(cd $tmp/t/a; seq -f %0250g 3000 | xargs touch)
	ctl publish $tmp/t --to top >/dev/null
	mkdir last
	ctl log | cut -d' ' -f5- | output_is 'added last' 'added top (3002 paths)'
	ctl log top/a -n 1 | cut -d' ' -f5- | output_is 'added top/a (3001 paths)'
	# JSON still lists each path.
	ctl log top --json | grep -o '"key"' | wc -l | output_is 3002
	mkfifo $tmp/pipe
	$ctl log -f >$tmp/pipe &
	trap 'kill $! 2>/dev/null || :' EXIT
	head -1 $tmp/pipe | cut -d' ' -f5- | output_is 'added top (3002 paths)'
}

# Each echo labels the next command, which must not use the pager.
run_with_and_without_pager() {
	unset SUDO_UID
	export NO_COLOR=1 TZ=XYZ-9 TALLYCTL_ENDPOINTS=$d1 PAGER='sed "s/^/paged $LESSSECURE /"'
	$ctl show
	echo no-pager
	$ctl --no-pager log
	echo missing
	PAGER=missing $ctl log
	echo json
	$ctl log --json
	echo sudo
	SUDO_UID=1 PATH=/missing $ctl log
}

# With n2 killed, four commands fall back to n1's own data, and warn. An explicit linearizable log
# must fail instead.
history_commands_work_without_a_quorum_and_warn() {
	mkdir -p d/e
	cd d
	echo line >e/f
	ctl log >/dev/null # No warning yet.
	kill -9 $(cut -d' ' -f1 $d2/lock)
	$ctl --timeout 3s log -p e/f >$tmp/log.out 2>$tmp/log.err &
	$ctl --timeout 3s show >$tmp/show.out 2>$tmp/show.err &
	$ctl --timeout 3s diff $PWD/e/f >$tmp/diff.out 2>$tmp/diff.err &
	$ctl --timeout 3s blame e/f >$tmp/blame.out 2>$tmp/blame.err &
	cd $tmp
	status=0
	$ctl --endpoints $d1 --timeout 1s log --consistency linearizable 2>/dev/null || status=$?
	expect_equal 3 $status
	wait
	for command in log show diff blame; do
		expect_output 1 grep -c line $command.out
		expect_output 1 grep -c 'warning: no quorum' $command.err
	done
}

# Prints the columns from WHAT on.
logged() { ctl log "$@" | cut -d' ' -f5-; }

# -S finds the changes that add or remove a text, as in git. --grep searches the messages.
# TEST: cluster_up 1 allow_other,timeout=30s,writeback_idle=0
log_filters_combine() {
	mkdir -p $tmp/app/cache
	echo host=db1 | tee $tmp/app/conf >$tmp/app/cache/x
	ctl publish $tmp/app --to app -m 'ticket 17' >/dev/null
	first=$(latest_revision)
	echo host=db2 | ctl put app/conf >/dev/null
	ctl put later x >/dev/null

	logged app/conf --until $first | output_is 'added app/conf ticket 17'
	logged app/conf --until "$(ctl log app/conf | sed -n '$s/^[0-9]* \([^ ]*\).*/\1/p')" |
		grep -q added
	logged later --until 999999 | output_is 'added later'
	logged later --until 2100-01-01 | output_is 'added later'
	expect_output '' ctl log later --until 2001-01-01
	expect_failure 2 'swap them' ctl log --since 3 --until 2
	expect_failure 2 'leave out one' ctl log -f --until 2
	expect_failure 2 'malformed' ctl log -S ''

	logged -S db1 --exclude 'c?che' | output_is 'content app/conf' 'added app/conf ticket 17'
	logged app/cache -S db1 --exclude cache | output_is 'added app/cache/x ticket 17'
	logged -S db1 --grep 'et 17' --node n1 --exclude x | output_is 'added app/conf ticket 17'
	logged --all -S db2 | output_is 'put app/conf'
	expect_output '[]' ctl log app --node n2 --json
	expect_output '' ctl log app -S host=db3
	expect_failure 1 'no changes to this path' ctl log mistyped -S db1
	logged -S db1 --limit 1 2>$tmp/said | output_is 'content app/conf'
	grep -q "stopped at revision $((first + 1))" $tmp/said

	# The text spans the first two parts in which the file is read.
	{ head -c $((128 * 32752 - 3)) /dev/zero && echo needle; } >large
	logged -S needle | output_is 'added large'

	ctl compact $first >/dev/null
	ctl log -S db1 --json 2>&1 >/dev/null | grep -q 'the history begins after'
}

commit_and_publish() {
	git add -A
	git -c user.name=a -c user.email=a@b commit -qm $1
	ctl publish . --to $m1/app -m $1 >/dev/null
}

# Each step is both a git commit and a publish, with the same message. `log -S` and the log of a
# renamed file must then list the same messages as git.
# TEST: cluster_up 1 allow_other,timeout=30s,writeback_idle=0
log_finds_the_same_changes_as_git() {
	git init -q $tmp/src
	cd $tmp/src
	{ seq 100 && echo word; } >text
	echo aaa >overlap
	commit_and_publish created
	{ echo word && seq 100; } >text
	echo aaaa >overlap
	commit_and_publish moved_line
	printf '\0word' >binary
	ln -s word link
	commit_and_publish binary_and_link
	mkdir dir
	mv text binary link dir
	commit_and_publish renamed
	mv dir/text edited
	echo more >>edited
	commit_and_publish renamed_and_edited
	echo word word >>edited
	chmod +x overlap
	commit_and_publish repeated
	rm dir/link
	echo word >dir/link
	commit_and_publish type
	rm dir/binary
	echo 'another file with the word' >other
	commit_and_publish replaced
	rm edited
	commit_and_publish deleted
	for text in word aa more 'word
1'; do
		git log -M -S "$text" --format=%s >$tmp/expected
		test -s $tmp/expected
		# The further rows of a save have no message, and so end with their path.
		ctl log $m1/app -S "$text" | sed 's/.* //; /^app\//d' | diff $tmp/expected -
	done
	git log --follow --format=%s -- edited >$tmp/expected
	ctl log $m1/app/edited | sed 's/.* //' | diff $tmp/expected -
}

# The file has exactly 16 MiB. One more byte, or more than 2,000,000 lines, is too much.
# TEST: cluster_up 1 allow_other,timeout=30s,writeback_idle=0
diff_and_blame_show_lines_of_files_up_to_16_mib() {
	mkdir $tmp/dir
	# Each line has 256 bytes.
	seq -f %0255g 65536 >$tmp/dir/list
	ctl publish $tmp/dir --to dir >/dev/null
	sed -i '60000s/^0000/edit/' $tmp/dir/list
	ctl publish $tmp/dir --to dir >/dev/null
	edited=$(latest_revision)
	ctl diff dir/list | grep '^[-+][0e]' | cut -c-5 | output_is -0000 +edit
	ctl blame dir/list | awk "\$1 == $edited { print substr(\$NF, 1, 4) }" | output_is edit

	echo >>$tmp/dir/list
	ctl publish $tmp/dir --to dir >/dev/null
	ctl diff dir/list | tail -n 1 | output_is '\ binary or large: 16777216 -> 16777217 bytes'
	refusal='tallyctl: dir/list: binary, or larger than 16 MiB or 2000000 lines'
	ctl blame dir/list 2>&1 | output_is "$refusal"

	yes '' | head -n 2000001 >$tmp/dir/list
	ctl publish $tmp/dir --to dir >/dev/null
	ctl blame dir/list 2>&1 | output_is "$refusal"
}

# The file moves from dir/a to dir/b to moved/b, and gains a line three times. Its history must not
# include the earlier dir/b.
# TEST: cluster_up 1 allow_other,timeout=30s,writeback_idle=0
log_and_blame_follow_renames() {
	# A publish is never grouped with the changes that follow it.
	mkdir $tmp/dir
	echo 'an earlier file' >$tmp/dir/b
	ctl publish $tmp/dir --to dir >/dev/null
	rm $tmp/dir/b
	echo one >$tmp/dir/a
	ctl publish $tmp/dir --to dir >/dev/null
	one=$(latest_revision)
	sed -i '$a two' dir/a
	two=$(latest_revision)
	mv dir/a dir/b
	mv dir moved
	# This is how vim saves.
	mv moved/b moved/b~
	{ cat moved/b~ && echo three; } >$tmp/new
	cp $tmp/new moved/b
	three=$(latest_revision)
	rm moved/b~

	logged moved/b | output_is 'rename,content dir/b moved/b' 'rename dir/a dir/b' \
		'content dir/a' 'added dir/a'
	ctl log moved/b -p | grep '^[-+][a-z]' | output_is +three +two +one
	logged moved/b --until $two | output_is 'content dir/a' 'added dir/a'
	logged moved/b -S one | output_is 'added dir/a'
	ctl log moved/b -n 2 --json | grep -q '"to":"dir/b"'
	ctl blame moved/b | cut -d' ' -f1,5 | output_is "$one one" "$two two" "$three three"

	echo new >f.tmp
	mv f.tmp f
	logged f | output_is 'added f'
}

# The user gets the same answer, whether or not a private file contains the text.
# TEST: cluster_up 1 allow_other,timeout=30s,writeback_idle=0
log_tells_an_ordinary_user_nothing() {
	(umask 077 && echo hunter2 >private)
	logged -S hunter2 | output_is 'added private'
	cp $ctl $tmp/tallyctl
	for text in hunter2 hunter3; do
		setpriv --reuid 4711 --regid 4711 --clear-groups $tmp/tallyctl log -S $text \
			>$tmp/$text 2>&1 && wrong "the search for $text has succeeded"
	done
	grep -q root $tmp/hunter2
	cmp $tmp/hunter2 $tmp/hunter3
}
