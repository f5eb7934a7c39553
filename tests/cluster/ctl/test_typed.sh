# shellcheck shell=sh
# Tests that times, patterns and names work as people type them, from tallyctl to the cluster.
#
# - $m1 is the mount of node n1, and ctl1 runs tallyctl on it.
# - The line above a test gives its setup, its number of nodes, and any mount options.
# - expect_said looks for one matching line in "said", where `quietly` puts its output.
. "$OLDPWD/tests/cluster/ctl/expect.sh"
chmod 755 .
export TALLYCTL_STATE=$PWD/state

later_than() { [ "$(date +%s)" -gt "$1" ]; }

# TEST: cluster_up 1
the_time_of_a_row_selects_its_version() {
	echo one >$m1/app
	row=$(ctl1 log /app | awk '{ print $2 }')
	seconds=$(date -d $row +%s)
	offset=$(TZ=CET-1 date -d $row -Is)
	expect_file $m1/app@$row one
	eventually later_than $seconds
	echo two >$m1/app
	expect_file $m1/app@$offset one
	for time in $row $offset @$seconds "$(date -R -d $row)"; do
		expect_output one ctl1 get app --rev "$time"
	done
	quietly ctl1 rollback /app $row --no-wait
	expect_file $m1/app one
	# A real file wins.
	echo real >$m1/new@$offset
	expect_output real ctl1 get new@$offset
}

# TEST: cluster_up 1
log_explains_a_filter_that_can_match_nothing() {
	echo one >$m1/app
	quietly ctl1 log --since "$(date -d yesterday +%Y%m%d)"
	expect_said ' app$'
	quietly ctl1 log --since 5000
	expect_said 'revision 5000 does not exist yet'
	quietly ctl1 log --node N1
	expect_said 'matches no member; the names are n1'
	expect_failure 2 'day and month' ctl1 log --since 01/02/2026
	export TZ=CET-1CEST,M3.5.0,M10.5.0/3
	expect_failure 2 repeated ctl1 log --since '2025-10-26 02:30'
	expect_failure 2 skipped ctl1 show '2025-03-30 02:30'
}

# TEST: cluster_up 1
a_file_whose_name_reads_as_a_time_can_be_undone() {
	echo one >$m1/noon
	echo two >$m1/noon
	quietly $ctl --endpoints " $d1, $d1" undo noon --no-wait
	expect_file $m1/noon one
}

# TEST: cluster_up 1
a_quoted_pattern_excludes_and_a_list_is_refused() {
	mkdir app
	echo one | tee app/conf >app/a.key
	expect_failure 2 'a list' ctl1 adopt $PWD/app --no-service --exclude '*.key,*.pem'
	quietly ctl1 adopt $PWD/app --name app --no-service --exclude "'*.key'"
	expect_words conf ls $m1/app
}

# TEST: cluster_up 1
doctor_reports_a_variant_for_no_machine() {
	mkdir app
	echo one | tee app/conf >hosts
	quietly ctl1 adopt $PWD/app --name app --no-service
	quietly ctl1 adopt $PWD/hosts --name hosts --no-service
	touch "$m1/app/conf##n1" "$m1/app/conf##web" "$m1/hosts##N1"
	ctl1 doctor >said 2>&1 || :
	expect_said 'conf##web matches no machine'
	expect_said 'hosts##N1 matches no machine'
	expect_equal 2 "$(grep -c 'matches no machine' said)"
}

# TEST: cluster_up 1
the_refusal_of_a_capital_m_names_both_meanings() {
	expect_failure 2 'minutes or months' ctl1 log --since 1M
	expect_failure 2 'minutes or months' ctl1 log --since '1M ago'
	expect_failure 2 'minutes or months' ctl1 status --timeout 1M
}

# Changes each kind of name in the current directory. Ordinary files follow the special ones.
change_links_and_empty_files() {
	rm a-empty e-link g-link i-file k-link
	touch b-empty 'l empty'
	echo two | tee c-file m-file >g-link
	ln -s new d-link
	ln -sfn new f-link
	: >h-file
	ln -s new i-file
	echo two >j-empty
}
make_links_and_empty_files() {
	touch a-empty j-empty
	echo one | tee c-file h-file >i-file
	for link in e f g k; do ln -s old $link-link; done
}
# expect_patch STRIP CHANGED: the file "change" turns a copy of "before" into the directory CHANGED.
expect_patch() {
	for apply in 'git apply' 'patch --batch'; do
		cp -a before checkout
		(cd checkout && GIT_CEILING_DIRECTORIES=$OLDPWD $apply -p$1) <change >said 2>&1 ||
			wrong "$apply: $(cat said change)"
		quietly diff -r --no-dereference checkout $2
		rm -r checkout
	done
}

# TEST: cluster_up 1
a_diff_with_links_and_empty_files_is_a_patch() {
	mkdir $m1/app
	(cd $m1/app && make_links_and_empty_files)
	cp -a $m1/app before
	from=$(sed -n 's/^revision: *//p' $m1/@status)
	(cd $m1/app && change_links_and_empty_files)
	ctl1 diff $from /app >change
	expect_patch 1 $m1/app
}

# TEST: cluster_up 1
the_diff_of_a_copy_is_a_patch_too() {
	mkdir app
	(cd app && make_links_and_empty_files)
	cp -a app before
	quietly ctl1 adopt $PWD/app --name app --no-service
	(cd app && change_links_and_empty_files)
	ctl1 diff $PWD/app >change
	expect_patch "$(echo $PWD/app/ | tr -cd / | wc -c)" app
}

# TEST: cluster_up 1
the_refusal_of_a_token_in_utf16_names_the_encoding() {
	echo token | iconv -t UTF-16 >wide
	expect_failure 1 'in UTF-16' $ctl join - --data data --config conf --no-service <wide
}
