# shellcheck shell=sh
# Tests what `tallyctl compact REV PATH` erases besides the versions under that path: earlier names,
# and messages. The local directory "site" is published as "app".
#
# - $m1 is the mount of node n1, and $d1 its data directory. Likewise for n2.
# - The line above a test gives its setup, its number of nodes, and any mount options.
# - expect_said looks for one matching line in "said", where `quietly` puts its output.
. "$OLDPWD/tests/cluster/ctl/expect.sh"

ctl() { $ctl --timeout 30s --endpoints $d1 "$@"; }
revision() { sed -n 's/^revision: //p' $m1/@status; }
erase() { quietly ctl compact now "$@" --yes; }
publish_site() { quietly ctl publish site --to /app --no-wait "$@"; }

# The file is first "a", then "b" through a publish, "c" through mv, and "sub/d" through a publish.
# Another file later takes the name "a".
rename_a_leaked_file() {
	mkdir -p site/sub
	{ seq 20; echo hunter2; } >site/a
	publish_site
	leaked=$(revision)
	mv site/a site/b
	publish_site
	mv $m1/app/b $m1/app/c
	mv site/b site/sub/d
	publish_site
	seq 20 >site/sub/d
	echo innocent >site/a
	publish_site
	reused=$(revision)
	echo changed >site/a
	publish_site
}

# TEST: cluster_up 1 allow_other,timeout=30s,writeback_idle=0
erasure_follows_renames_by_publish_up_to_the_rename() {
	rename_a_leaked_file
	erase app/sub/d
	for name in a b c sub/d; do expect_said "^deleted 1 version of app/$name\$"; done
	expect_failure 1 'No data available' cat $m1/app/a@$leaked
	expect_file $m1/app/a@$reused innocent
	erase app/sub/d
}

# TEST: cluster_up 1 allow_other,timeout=30s,writeback_idle=0
erasure_of_a_directory_follows_a_file_that_was_published_into_it() {
	rename_a_leaked_file
	erase app/sub
	expect_failure 1 'No data available' cat $m1/app/a@$leaked
	expect_file $m1/app/a@$reused innocent
}

# TEST: cluster_up 1 allow_other,timeout=30s,writeback_idle=0
erasure_works_although_the_old_name_was_erased_before() {
	rename_a_leaked_file
	erase app/c
	erase app/sub/d
	expect_said '^deleted 1 version of app/sub/d$'
}

messages() { ctl log --all 2>/dev/null | grep -o 'note-[a-z]*' | sort -u; }
has_erased_notes() { ! grep -rqsaE 'note-(leak|fix|only)' $1; }

# The first record of each revision belongs to "conf", which stays. "once" has only one version.
# TEST: cluster_up 2 allow_other,timeout=30s,writeback_idle=0
erasure_takes_the_messages_of_the_saves_that_touched_the_path() {
	mkdir site
	echo 1 | tee site/conf >site/env
	publish_site -m note-leak
	echo 2 >site/conf
	publish_site -m note-other
	echo 3 | tee site/conf >site/env
	publish_site -m note-fix
	echo 4 | tee site/conf >site/once
	publish_site -m note-only
	erase app/env
	expect_words 'note-only note-other' messages
	erase app/once
	expect_words note-other messages
	for data in $d1 $d2; do eventually has_erased_notes $data; done
	expect_words '2 4' cat $m2/app/conf@-2 $m2/app/conf
}

# TEST: cluster_up 1 allow_other,timeout=30s,writeback_idle=0
log_and_blame_name_the_save_that_survives_an_erasure() {
	mkdir site
	echo hunter2 >site/env
	publish_site
	echo vault >site/env
	publish_site
	kept=$(revision)
	echo 1 >$m1/other
	erase app/env
	for command in log blame 'log -p'; do
		quietly ctl $command app/env
		expect_said "^$kept .* n1 $(id -un) "
		! grep hunter2 said || wrong "$command shows the secret"
	done
}
