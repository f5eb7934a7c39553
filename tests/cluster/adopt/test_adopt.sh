# shellcheck shell=sh
# The shell tests and scripts of test_adopt.c.
#
# `adopt PATH --name NAME` makes the local PATH a copy of the shared $m1/NAME. Later, `pull`
# installs shared changes in it, and `publish` sends its local edits.
#
# - $m1 is the mount of node n1, $d1 its data directory, and ctl1 runs tallyctl on it. Likewise for
#   n2 and so on.
# - $ctl is the path of tallyctl, and ${ctl%ctl}fs that of the daemon.
# - The line above a test gives its setup, its number of nodes, and any mount options.
# - expect_said looks for one matching line in "said", where `quietly` puts its output.
# - expect_words compares output with its lines joined by spaces.
# - expect_failure takes an exit status and a part of the message.
# - A running daemon holds a lock on DATA/lock, which begins with its pid.
# - `remedy BEFORE [AFTER]` runs the command that the message in the file "said" proposes between
#   those patterns.
# - writeback_idle=0 keeps a slow machine from splitting a save into two revisions.
. "$OLDPWD/tests/cluster/ctl/expect.sh"
guard=$OLDPWD/ext/adopt/foreign_tables.sh
chmod 755 .

# These run tallyctl as the machine of node 1 or 2. Each has its own state directory.
on1() (TALLYCTL_STATE=$PWD/state1 && ctl1 "$@")
on2() (TALLYCTL_STATE=$PWD/state2 && ctl2 "$@")

# Installs a systemctl that answers with the file UNIT.PROPERTY. Without it, units are inactive.
fake_systemctl() {
	mkdir bin
	cat >bin/systemctl <<-'END'
		#!/bin/sh
		[ $1 = show ] && { cat "$6.$4" 2>/dev/null || echo inactive; }
	END
	chmod +x bin/systemctl
	PATH=$PWD/bin:$PATH
}

# The fake unit vpn is inactive, can't reload, and only groups other units. adopt must mention each.
# Of the unit "plain", it says only one thing.
# TEST: cluster_up 1 timeout=30s,writeback_idle=0
adopt_describes_units_that_do_not_simply_reload() {
	fake_systemctl
	echo one >vpn
	echo no >vpn.CanReload
	echo '{ path=/bin/true ; argv[]=/bin/true }' >vpn.ExecStart
	echo vpn@site.service >vpn.ConsistsOf
	quietly on1 adopt vpn --name vpn --reload vpn --reload plain
	expect_said 'vpn is not running'
	expect_said 'vpn only groups others .vpn@site'
	expect_said "vpn can't reload"
	expect_output 1 grep -c 'unit plain' said
}

# Naming a unit with one of the two options removes it from the other in the options file.
# TEST: cluster_up 1 timeout=30s,writeback_idle=0
unit_is_either_reloaded_or_restarted() {
	fake_systemctl
	echo one >app
	quietly on1 adopt app --name app --reload a --reload b
	expect_failure 1 '' grep restart state1/copies/*.conf
	quietly on1 adopt app --restart a
	expect_words 'reload = b restart = a' grep -h '^re' state1/copies/*.conf
	quietly on1 adopt app --reload a
	expect_words 'reload = a' grep -h '^re' state1/copies/*.conf
}

# A recipe is a built-in test and reload for a known service. The three attempts have a mistyped
# recipe, a missing unit, and a test (nft) that fails.
# TEST: cluster_up 1 timeout=30s,writeback_idle=0
recipe_that_cannot_apply_changes_nothing() {
	fake_systemctl
	echo one >rules
	expect_failure 2 'help recipes' on1 adopt rules --name rules --recipe ngnix
	echo not-found >nftables.LoadState
	expect_refusal 'lacks.*--recipe none' on1 adopt rules --name rules --recipe nftables
	rm nftables.LoadState
	ln -s /bin/false bin/nft
	expect_refusal 'rejects.*--recipe none' on1 adopt rules --name rules --recipe nftables
	[ ! -e $m1/rules ]
	expect_output '[]' on1 adopt --json
}

# Both machines use the only node, so ctl2 is redefined.
# TEST: cluster_up 1 timeout=30s,writeback_idle=0
local_recipe_none_runs_no_commands_on_this_machine() {
	ctl2() { ctl1 "$@"; }
	echo one >app1
	quietly on1 adopt app1 --name app --test "touch $PWD/tested" -- touch $PWD/reloaded
	quietly on2 adopt app2 --name app --yes
	quietly on2 adopt app2 --local --recipe none
	rm -f tested reloaded
	echo two >$m1/app
	quietly on2 pull app2
	expect_output two cat app2
	expect_output '' find . -maxdepth 1 -name tested -o -name reloaded
	quietly on1 pull app1
	expect_words 'reloaded tested' ls reloaded tested
}

# $guard must fail if the loaded rules have a table or chain that conf and its includes do not
# define. Each row has the expected status, and the family, table and chain that the fake nft lists.
# TEST: cluster_up 1 timeout=30s,writeback_idle=0
nftables_guard_detects_tables_and_chains_of_other_programs() {
	mkdir bin
	printf '#!/bin/sh\ncat loaded\n' >bin/nft
	chmod +x bin/nft
	printf 'table inet filter {\n chain input {}\n}\ninclude "*.nft" # table ip old\n' >conf
	echo 'table nat{}' >more.nft
	for row in '0 inet filter input' '0 ip nat input' '1 ip filter input' '1 ip old input' \
		'1 ip nat DOCKER' '1 inet f2b-table input'; do
		set -- $row
		printf 'table %s %s {\n\tchain %s {\n\t}\n}\n' $2 $3 $4 >loaded
		status=0
		PATH=$PWD/bin:$PATH "$guard" $PWD/conf || status=$?
		expect_output "$row" echo $status $2 $3 $4
	done
}

# TEST: cluster_up 2 timeout=30s,writeback_idle=0
second_adopt_keeps_differing_files_until_a_forced_pull() {
	mkdir -p a/web b
	echo one >a/web/conf
	ln -s conf a/web/link
	cp -a a/web b
	echo two >b/web/conf
	echo mine >b/web/local
	# The first machine uploads its files.
	quietly on1 adopt a/web/ --name web
	expect_output "Edit $m1/web, or edit $PWD/a/web and run: tallyctl publish $PWD/a/web" \
		tail -n 1 said
	expect_output web/ ls -AF a
	diff -r a/web $m2/web
	# The second one has a conflict.
	expect_failure 1 b/web/conf on2 adopt b/web --name web
	expect_file b/web/conf two
	quietly on2 pull b/web --force
	expect_file b/web/conf one
	expect_output mine cat state2/*/replaced/*$PWD/b/web/local
	# A missing path is created. Nothing but the first adopt has changed the shared files.
	on2 unadopt b/web >said
	quietly on2 adopt missing --name web
	expect_file missing/link one
	ctl2 log --all web | awk '$1 + 0 { print $1 }' | uniq | output_is 2
}

# Each machine has a file of its own. The shared directory must get one of them, not both.
# TEST: cluster_up 2 timeout=30s,writeback_idle=0
only_one_of_two_concurrent_adopts_uploads_its_files() {
	for name in p q r; do
		mkdir -p a/$name b/$name
		touch a/$name/from-a b/$name/from-b
		on1 adopt a/$name --name $name >out1 2>&1 &
		on2 adopt b/$name --name $name >out2 2>&1 &
		wait
		expect_equal 1 $(ls $m1/$name | wc -l)
	done
}

# The local f and g differ from the shared files, so each first adopt stops at a conflict.
# TEST: cluster_up 1 timeout=30s,writeback_idle=0
adopt_that_ends_in_a_conflict_keeps_its_name_and_options() {
	mkdir $m1/etc
	echo shared | tee $m1/etc/f >$m1/etc/g
	echo mine | tee f >g
	expect_failure 1 conflict \
		on1 adopt f --name etc/f --test "! grep -q bad $PWD/f" -- cp $PWD/f $PWD/loaded
	# Later commands use that name, reload command and test.
	quietly on1 pull f --force
	expect_output etc ls $m1
	expect_file loaded shared
	echo bad >$m1/etc/f
	expect_failure 1 'test failed' on1 adopt f
	expect_file f shared
	# The other remedy sends the local file.
	expect_refusal 'publish .* --force' on1 adopt g --name etc/g
	on1 publish --no-wait $PWD/g --force >said 2>&1
	expect_said 'overwrote revision'
	quietly on1 adopt g
	expect_file $m1/etc/g mine
}

# The second adopt adds to the options of the first. The third repeats a pattern, and changes
# nothing. Then the service (pull --follow) must run the reload of the first.
# TEST: cluster_up 1 timeout=30s,writeback_idle=0
repeated_adopt_merges_options_and_the_service_uses_them() {
	echo 1 >f
	quietly on1 adopt f --name etc/f --test "test 'a' = a" --exclude a -- cp $PWD/f $PWD/loaded
	quietly on1 adopt f --max-time 1m --exclude '*.db'
	on1 adopt --verbose | grep -E '^(test|exclude|max|command|state)' >listed
	diff - listed <<-END
		test = test 'a' = a
		command = cp $PWD/f $PWD/loaded
		exclude = a
		exclude = *.db
		max-time = 60s
		state = stopped: its service is not running
	END
	quietly on1 adopt f --json --exclude a
	expect_said '"changed":false'
	TALLYCTL_STATE=$PWD/state1 $ctl pull --follow f >log 2>&1 &
	trap 'kill $!; wait' EXIT
	echo 2 >$m1/etc/f
	eventually file_is loaded 2
}

# At boot, neither the node nor the service runs yet. The reload here kills tallyctl.
# TEST: cluster_up 1 timeout=30s,writeback_idle=0
pull_repair_rolls_back_a_crash_without_a_node_or_a_reload() {
	echo good >f
	: >reload
	quietly on1 adopt f --name f -- sh -c ". $PWD/reload"
	echo 'kill -9 $PPID' >reload
	echo bad >$m1/f
	(on1 adopt f || :) >said 2>&1
	expect_file f bad
	quietly env TALLYCTL_STATE=$PWD/state1 $ctl --endpoints ./none pull --repair f
	expect_file f good
}

# TEST: cluster_up 1 timeout=30s,writeback_idle=0
unadopt_and_leave_keep_the_local_files() {
	mkdir d
	echo 1 >d/f
	echo 2 >g
	quietly on1 adopt d --name d
	quietly on1 adopt g --name g
	expect_error_line 'tallyctl unadopt' on1 adopt d/f
	expect_error_line 'only a part' on1 unadopt d/f
	on1 unadopt d >said
	expect_words '1 1' cat d/f $m1/d/f
	expect_error_line 'not in an adopted copy' on1 unadopt d
	# When a second node leaves, it unadopts its own copy d, but not g.
	mkdir m
	${ctl%ctl}fs data m
	trap 'umount -l m 2>said || :' EXIT
	quietly on1 adopt d --name d --endpoints ./data
	on1 leave --endpoints ./data >said
	expect_output "$PWD/d is no longer a copy. Its files stay." grep 'a copy' said
	on1 unadopt g >said
	expect_file d/f 1
}

# $key is the node's key file.
adopt_refuses_unsafe_paths_and_uploads_nothing() {
	for path in $d1 $d1/wal $d1/new; do
		expect_error_line 'the data that the node needs' on1 adopt $path
	done
	mkdir keys app
	mv $key keys/key
	ln -s keys/key $key
	expect_error_line 'the key that the node needs' on1 adopt keys
	expect_error_line 'it must stay local' on1 adopt /etc/tallyfs
	expect_error_line 'No such file' on1 adopt nothing
	expect_error_line 'below the top' on1 adopt app --name /
	ln -s app link
	expect_error_line 'is a link to' on1 adopt link
	install -m 600 /dev/null app/secret
	expect_error_line 'secret: a new private' on1 adopt app
	expect_failure 1 'test failed' on1 adopt app --private --test false
	expect_output '' ls $m1
}

# TEST: cluster_up 1 timeout=30s,writeback_idle=0
mount_warns_if_it_hides_files() {
	mkdir full
	touch full/forgotten
	${ctl%ctl}fs data full 2>said
	umount full
	flock data/lock true # Waits for the daemon to exit.
	expect_said 'the mount hides its files, such as forgotten'
}

# join prints how the old files in its mount point t differ from the cluster's. Only "open" is
# readable by all on both sides.
join_prints_no_private_content_of_the_files_that_it_hides() {
	for top in t $m1; do
		mkdir -p $top/closed
		for f in open here there closed/f; do echo "secret $f $top" >$top/$f; done
	done
	echo secret >t/gone
	chmod 640 t/here t/gone $m1/there
	chmod 750 t/closed
	trap 'umount t; flock data/lock true' EXIT
	ctl1 token | $ctl --timeout 30s join - $PWD/t --name t --data data --config conf \
		--no-service --address 127.0.0.1:$port >said
	expect_output 4 grep -c '^changed.*content' said
	expect_words "-secret open t +secret open $m1" grep '^.secret' said
}

# The shared app records the owner 1:1 for conf. Publishing src over it, with *.key excluded, must
# change conf but not its owner, and neither add, change nor delete a key. The dry run must predict
# it.
# TEST: cluster_up 1 timeout=30s,writeback_idle=0
publish_leaves_excluded_names_and_recorded_owners_alone() {
	mkdir -p app/old/deep src/.git
	for f in conf tls.key old/gone old/deep/a.key; do echo one >app/$f; done
	chown 1:1 app/conf
	quietly on1 adopt app --name app
	for f in conf tls.key new.key .tallyfs-owners~; do echo two >src/$f; done
	chown -R 2:2 src
	on1 publish src --to /app --exclude '*.key' --dry-run >planned
	quietly on1 publish --no-wait src --to /app --exclude '*.key'
	expect_output 'deleted app/old/gone' grep ^deleted said
	revision=$(sed -n 's/^Revision \([0-9]*\).*/\1/p' said)
	on1 diff $((revision - 1)) --keys-only | diff - planned
	quietly on1 pull app
	expect_file app/conf two
	expect_output 1:1 stat -c %u:%g app/conf
	expect_file app/tls.key one
	expect_file app/old/deep/a.key one
	expect_output '' find $m1/app -name .git -o -name new.key
	echo file >src/old
	expect_refusal 'has excluded files' on1 publish src --to /app --exclude '*.key'
}

# In src, group 2 may write both files. In app, they belong to group 1, which may write only "open".
# conf becomes writable for that group only with an explicit --chmod.
# TEST: cluster_up 1 timeout=30s,writeback_idle=0
publish_gives_a_recorded_group_no_new_write_access() {
	mkdir app src
	touch app/conf app/open src/conf src/open
	chown 0:1 app/conf app/open
	chown -R 2:2 src
	chmod 664 app/open src/conf src/open
	quietly on1 adopt app --name app
	for option in '' --chown=0:0; do
		quietly on1 publish --no-wait src --to /app $option
		quietly on1 pull app
		expect_words '1 644 1 664' stat -c '%g %a' app/conf app/open
	done
	quietly on1 publish --no-wait src --to /app --chmod Fg+w
	expect_output 664 stat -c %a $m1/app/conf
}

# A writer creates 25 excluded files while the empty src is published again and again. A publish may
# give up, but must delete none of them.
# TEST: cluster_up 1 timeout=30s,writeback_idle=0
publish_keeps_concurrent_writes_to_excluded_names() {
	mkdir src $m1/app
	(for i in $(seq 25); do echo $i >$m1/app/$i.key; done; touch finished) &
	while [ ! -e finished ] && kill -0 $!; do
		on1 publish --no-wait src --to /app --exclude '*.key' >said 2>&1 ||
			expect_said 'keep changing'
	done
	wait $!
	expect_output "$(seq 25)" sort -n $m1/app/*.key
}

list_traces() {
	find . -mindepth 1 \( -path './state*' -o -path './app*' -o -name ran \) -printf '%p %C@\n'
	ctl1 log --all --json
}

# Checks that a dry run leaves no trace, and that it and the real run report `changed` as $1.
expect_prediction() {
	changed=$1 before=$(list_traces)
	shift
	quietly "$@" --json --dry-run
	expect_said "\"changed\":$changed"
	expect_output "$before" list_traces
	quietly "$@" --json
	expect_said "\"changed\":$changed"
}

# Both machines use the only node, so ctl2 is redefined.
# TEST: cluster_up 1 timeout=30s,writeback_idle=0
dry_runs_of_adopt_and_pull_predict_and_change_nothing() {
	ctl2() { ctl1 "$@"; }
	mkdir app
	echo one >app/conf
	expect_prediction true on1 adopt app --name app --test "touch $PWD/ran"
	expect_prediction false on1 adopt app
	expect_prediction true on1 adopt app --edits publish --recipe none
	expect_prediction true on2 adopt app2 --name app --yes
	echo two >$m1/app/conf
	expect_prediction true on1 pull app
	expect_prediction false on1 pull app
	echo mine >app2/conf
	expect_failure 1 conflict on2 pull app2 --dry-run
	expect_prediction true on2 pull app2 --force
	expect_failure 2 dry-run on1 pull app --repair --dry-run
}
