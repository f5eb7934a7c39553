# shellcheck shell=sh
# Tests tallyctl export with the real git. A change on another node always begins a new save, so
# they take turns between $m1 and $m2 instead of pausing.
#
# - $m1 is the mount of node n1, and $d1 its data directory. Likewise for n2 and so on.
# - $ctl is the path of tallyctl.
# - The line above a test gives its setup, its number of nodes, and any mount options.
# - expect_failure takes an exit status and a part of the message.
# - writeback_idle=0 keeps a slow machine from splitting a save into two revisions.
# - 4711 is the uid of an ordinary user.

export GIT_CONFIG_GLOBAL=/dev/null GIT_CONFIG_NOSYSTEM=1
ctl() { $ctl --timeout 30s --endpoints $d1 "$@"; }
publish() { ctl publish "$@" >said 2>&1 || wrong "publish failed: $(cat said)"; }
revision() { sed -n 's/^revision: //p' $m1/@status; }
# save TEXT FILE: without fsync, the revision could come after that of the next command.
save() { echo $1 | dd of=$2 conv=fsync status=none; }
expect_said() { grep -q -e "$1" said || wrong "'$1' is not in: $(cat said)"; }

# import PATH REPOSITORY [NODE]: leaves the export in the file "stream", and its notes in "said".
import() {
	$ctl --timeout 30s --endpoints ${3:-$d1} export $1 >stream 2>said || wrong "$(cat said)"
	[ -d $2 ] || git init -q -b main $2
	git -C $2 fast-import --quiet <stream
	git -C $2 fsck --strict --no-dangling
	git -C $2 reset -q --hard
}

# commits_are REPOSITORY LINE...: each line has the changes of one commit, oldest first.
commits_are() {
	_repository=$1
	shift
	git -C $_repository log --reverse --format=% --name-status --no-renames | tr '\t\n' '  ' |
		tr -s ' ' | sed 's/^% //; s/ % /\n/g; s/ $/\n/' | output_is "$@"
}

# The first commit is root's publish on n1, and the second a user's save on n2, which gets a default
# message. The exporter's time zone must not show.
# TEST: cluster_up 2 allow_other,timeout=30s,writeback_idle=0
a_commit_has_the_author_time_message_and_revision_of_its_save() {
	mkdir -m 777 site
	echo 1 >site/f
	publish site --to app -m 'the first one'
	first=$(revision)
	chmod 777 $m1/app
	(cd $m2/app && echo 2 | setpriv --reuid 4711 dd of=g conv=fsync status=none)
	ctl log app/g --json >row
	TZ=Asia/Tokyo import app repository
	git -C repository log -1 --format='%cn <%ce>%n%B' main^ |
		output_is 'root <root@n1>' 'the first one' '' "Tallyfs-Revision: $first" ''
	seconds=$(date -d "$(grep -oP '"time":"\K[^"]+' row)" +%s)
	git -C repository log -1 --format='%an <%ae>%n%ad%n%B' --date=raw |
		output_is '4711 <4711@n2>' "$seconds +0000" 'Change g' '' \
			"Tallyfs-Revision: $(grep -oP '"revision":\K\d+' row)" ''
	expect_said "git can't hold owners"
	expect_said 'private files are included'
	expect_said 'exported 2 commits'
}

# The new export, from n2, must build on the same commit ids. Changes outside app, of times, or of
# mode bits that git lacks make no commit.
# TEST: cluster_up 2 allow_other,timeout=30s,writeback_idle=0
a_later_export_from_another_member_repeats_the_commits() {
	mkdir $m1/app
	save 1 $m2/app/f
	save 2 $m1/app/f
	import app repository
	before=$(git -C repository rev-parse main)
	save elsewhere $m1/application
	touch $m2/app/f
	chmod 600 $m1/app/f
	rm $m2/app/f
	import app repository $d2
	expect_output $before git -C repository rev-parse main^
	commits_are repository 'A f' 'M f' 'D f'
}

# The first export runs while files are being created. Its commits must remain ancestors of the
# second.
# TEST: cluster_up 2 allow_other,timeout=30s,writeback_idle=0
a_save_that_is_still_being_written_does_not_change_earlier_commits() {
	mkdir site
	echo 1 >site/f
	publish site --to app
	# Each name is new, so only a pause can end the save.
	(while [ ! -e stop ]; do i=$((${i:-0} + 1)); save 1 $m1/app/$i; done) &
	trap 'touch stop; wait' EXIT
	eventually test -e $m1/app/2
	import app repository
	touch stop
	wait
	before=$(git -C repository rev-parse main)
	import app repository
	git -C repository merge-base --is-ancestor $before main
	diff -r -x .git $m1/app repository
}

# TEST: cluster_up 2 allow_other,timeout=30s,writeback_idle=0
odd_names_and_large_files_arrive_unchanged() {
	mkdir -p 'site/a dir'
	for name in 'a "b"' '"c' 'back\slash' "$(printf 'new\nline')" "$(printf '\377\t')" ' ' \
		-n 'a dir/ü' %s x.tmp .gitignore; do
		printf 'done\n%s' "$name" >"site/$name"
	done
	: >site/empty
	head -c 9000000 /dev/urandom >site/large
	ln -s "$(printf 'no\nwhere')" site/link
	chmod 700 site/-n
	publish site --to app
	import app repository
	diff -r --no-dereference -x .git site repository
	(cd repository && find . -name .git -prune -o -type f -perm -100 -print) | output_is ./-n
	rm $m1/app/new*
	import app repository
	diff -r --no-dereference -x .git $m1/app repository
	import "$m1/app/large" single
	commits_are single 'A large'
	cmp site/large single/large
}

# import runs git fsck.
# TEST: cluster_up 2 allow_other,timeout=30s,writeback_idle=0
names_that_git_reserves_are_left_out() {
	mkdir site
	for name in gitmod~1 GITMOD~4. gi7eba~1 gi7~1234 '~1000000' gitmod~5 '~100000' \
		"$(printf '.gitmodules\357\273\277')"; do
		ln -s target "site/$name"
	done
	for name in "$(printf '.g\342\200\214it')" "$(printf '.git\377')" .gitmodules \
		.gitattributes gitatt~2 gi7d29~1 .github; do
		mkdir "site/$name"
		echo x >"site/$name/f"
	done
	publish site --to app
	import app repository
	git -C repository ls-files | output_is .github/f gitmod~5 '~100000'
}

# TEST: cluster_up 2 allow_other,timeout=30s,writeback_idle=0
patch_and_git_apply_accept_a_diff() {
	mkdir site
	seq 3 | tee site/conf 'site/a "b"' "$(printf 'site/c\td')" >site/gone
	publish site --to app
	first=$(revision)
	cp -a site patched
	cp -a site applied
	sed -i s/2/two/ site/*
	mv site/gone site/new
	publish site --to app
	ctl diff $first /app >change
	patch -s -d patched -p1 <change
	(cd applied && git init -q && git apply <../change)
	diff -r site patched
	diff -r -x .git site applied
}

# The arguments of commits_are are git's letters for added, modified and deleted. A change through
# one hard link shows under each name in app.
# TEST: cluster_up 2 allow_other,timeout=30s,writeback_idle=0
renames_links_and_changes_of_type_give_the_right_trees() {
	mkdir -p site/d
	echo 1 >site/d/f
	publish site --to app
	mv $m1/app/d $m1/app/e
	ln $m2/app/e/f $m2/app/link
	save 2 $m1/app/link
	mv $m2/app/e $m2/outside
	chmod +x $m1/outside/f
	mkdir -p other/link
	echo 3 >other/link/f
	publish other --to app
	rm -r other/link
	ln -s nowhere other/link
	publish other --to app
	import app repository
	commits_are repository 'A d/f' 'D d/f A e/f' 'A link' 'M e/f M link' 'D e/f' 'M link' \
		'D link A link/f' 'A link D link/f'
	import $m1 whole
	diff -r --no-dereference -x .git -x '@*' $m1 whole
}

# TEST: cluster_up 2 allow_other,timeout=30s,writeback_idle=0
files_that_git_cannot_hold_are_left_out_and_named() {
	mkdir -p $m1/app/.git $m1/app/empty
	mkfifo $m1/app/fifo
	for name in .git/config .GIT .f.swp; do save 1 $m1/app/$name; done
	save 1 $m2/app/f
	import app repository
	commits_are repository 'A f'
	sed -n 's/^tallyctl: \(.*\) is left out$/\1/p' said |
		output_is app/.GIT app/.f.swp app/.git/config app/fifo
}

# The compaction erases the first publish, so its secret must not be exported.
# TEST: cluster_up 2 allow_other,timeout=30s,writeback_idle=0
after_a_compaction_the_first_commit_is_the_oldest_tree() {
	mkdir site
	for name in stays changes goes; do echo secret >site/$name; done
	publish site --to app
	for name in stays changes goes; do echo 1 >site/$name; done
	touch -d @1700000000 site/*
	publish site --to app
	oldest=$(revision)
	save 2 $m1/app/changes
	mv $m2/app/goes $m2/app/comes
	ctl compact $oldest --yes >said 2>&1
	import app repository
	commits_are repository 'A changes A goes A stays' 'M changes' 'A comes D goes'
	expect_failure 1 '' grep -q secret stream
	expect_said "the history begins after revision $oldest"
}

# The histories of env and gone are erased. env appears only with its current version, and gone
# never.
# TEST: cluster_up 2 allow_other,timeout=30s,writeback_idle=0
a_cut_file_enters_with_its_oldest_version_and_is_named() {
	mkdir site
	echo 1 >site/conf
	echo secret | tee site/env >site/gone
	publish site --to app
	echo 2 >site/conf
	publish site --to app
	save fixed $m2/app/env
	fixed=$(sed -n 's/^revision: //p' $m2/@status)
	rm $m1/app/gone
	for name in env gone; do ctl compact now app/$name --yes >said 2>&1; done
	import app repository
	commits_are repository 'A conf' 'M conf' 'A env'
	expect_failure 1 '' grep -q secret stream
	expect_said "the history of app/env begins at revision $fixed"
	ctl export app/gone >stream 2>said
	expect_said 'the history of app/gone begins'
}

# TEST: cluster_up 2 allow_other,timeout=30s,writeback_idle=0
git_rejects_a_stream_that_is_incomplete() {
	mkdir site
	head -c 1000000 /dev/urandom >site/f
	publish site --to app
	echo 1 >site/f
	publish site --to app
	import app repository
	git init -q -b main short
	head -n -1 stream >truncated
	expect_failure 128 'stream ends early' git -C short fast-import <truncated

	# The first file fills the pipe, so the compaction overtakes the export.
	{ ctl export app 2>said || echo $? >status; } | {
		dd bs=1 count=100 status=none
		ctl compact now --yes >/dev/null 2>&1
		cat
	} >overtaken
	output_is 1 <status
	expect_said 'history was deleted during the export'
	expect_failure 128 'stream ends early' git -C short fast-import <overtaken
	expect_output '' git -C short branch
	expect_failure 1 'No space left' sh -c "$ctl --endpoints $d1 export app >/dev/full"
}

# The second version of big fills the pipe, so the cut comes after the first commit with env. The
# later versions of env can't be read any more, which must not pass for its deletion.
# TEST: cluster_up 2 allow_other,timeout=30s,writeback_idle=0
export_fails_if_a_cut_overtakes_it() {
	mkdir site
	for version in 1 2 3 4; do
		head -c 1000000 /dev/urandom >site/big
		echo $version >site/env
		publish site --to app
	done
	{ ctl export app 2>said || echo $? >status; } | {
		head -c 1200000
		ctl compact now app/env --yes >/dev/null 2>&1
		cat
	} >overtaken
	expect_said 'history was deleted during the export'
	output_is 1 <status
}

# 3,000 names of 250 bytes need many pages of the node's answers.
# TEST: cluster_up 2 allow_other,timeout=30s,writeback_idle=0
a_history_of_many_pages_is_exported_in_order() {
	mkdir site
	for round in 1 2; do
		for name in $(seq -f %0250.0f 3000); do echo $round >site/$name; done
		publish site --to app -m "round $round $(printf %0150d 0)"
	done
	import app repository
	git -C repository log --format='%<(9,trunc)%s' --shortstat | output_is \
		'round 2..' '' ' 3000 files changed, 3000 insertions(+), 3000 deletions(-)' \
		'round 1..' '' ' 3000 files changed, 3000 insertions(+)'
}

# TEST: cluster_up 2 allow_other,timeout=30s,writeback_idle=0
export_refuses_other_users_and_unknown_paths() {
	mkdir $m1/app
	save secret $m1/app/f
	chmod 600 $m1/app/f
	cp $ctl tallyctl
	chmod 755 . # The relative path avoids the private directories above this one.
	setpriv --reuid 4711 --regid 4711 --clear-groups ./tallyctl --endpoints ./${d1##*/} \
		export app >stream 2>said && wrong "another user has exported: $(cat said)"
	expect_output '' cat stream
	expect_said 'this command needs root'
	expect_failure 1 'no such path is in the history' ctl export ap
	expect_failure 2 'has no --json' ctl export app --json
}

# Prints how many requests of one type n1 has answered.
requests() {
	sed -n "s/^tallyfs_client_requests_total{type=\"$1\"} //p" $m1/@metrics | grep . || echo 0
}

# TEST: cluster_up 2 allow_other,timeout=30s,writeback_idle=0
old_versions_are_read_and_searched_in_batches() {
	mkdir $m1/app
	for i in $(seq 20); do
		seq $((2 * i - 1)) >$m1/app/f
		seq $((2 * i)) >$m2/app/f
	done
	before=$(requests get)
	ctl log app -p | grep -c '^+[0-9]' | output_is 40
	ctl log app -S 0 | wc -l | output_is 4
	ctl log --all -S 0 | wc -l | output_is 4
	ctl blame app/f | cut -d' ' -f1 | uniq | wc -l | output_is 40
	import app repository
	git -C repository rev-list --count main | output_is 40
	[ $(($(requests get) - before)) -lt 10 ] || wrong "versions were read one by one"
	[ $(requests versions) -gt 0 ] || wrong "no batch was counted"
}
