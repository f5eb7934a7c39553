# shellcheck shell=sh
# The shell tests and scripts of test_mirror_setup.c.
#
# `fails` saves a command's error in "said". The member n1, if there is one, has the files a/f,
# a/x/f and b/f, which contain the name of their directory.
#
# - $m1 is the mount of node n1, $d1 its data directory, and ctl1 runs tallyctl on it.
# - $ctl is the path of tallyctl, and ${ctl%ctl}fs that of the daemon.
# - expect_failure takes an exit status and a part of the message.
# - A running daemon holds a lock on DATA/lock, which begins with its pid.
# - `remedy BEFORE [AFTER]` runs the command that the message in the file "said" proposes between
#   those patterns.

# A machine NAME has the mount point NAME, and the directories NAME.data and NAME.conf.
. ./prelude.sh
export source_tree="${source_tree:-$OLDPWD}"
address1=127.0.0.1:$port1 address2=127.0.0.1:$port2
address3=127.0.0.1:$port3 address4=127.0.0.1:$port4

# ctl_on NAME ARGUMENT...
ctl_on() {
	_data=$PWD/$1.data
	shift
	$ctl --timeout 30s --endpoints $_data "$@"
}

# machine NAME init [OPTION...], or machine NAME join TOKEN [OPTION...]
machine() {
	_name=$1 _verb=$2
	shift 2
	[ $_verb = init ] || { _verb="$_verb $1"; shift; }
	$ctl --timeout 30s $_verb $PWD/$_name --name $_name --data $_name.data \
		--config $_name.conf --no-service "$@"
}

token() { ctl1 token "$@" | cut -d' ' -f5; }
token_from() { _issuer=$1; shift; ctl_on $_issuer token "$@" | cut -d' ' -f5; }
wait_for() { eventually eval "{ $1; } >/dev/null 2>&1"; }
signal() { kill -$1 $(cut -d' ' -f1 $2/lock); }
stop() { signal TERM $1; flock -w 30 $1/lock true; }
# Exactly one line of the input must match.
mentions() { [ "$(grep -c -e "$1")" = 1 ] || wrong "expected one line with '$1'"; }

stop_all_nodes() {
	for data in *.data; do
		[ ! -e $data/lock ] || flock -n $data/lock true || stop $data
	done
}

mirror_key_is_stable_until_revoked_and_checks_its_arguments() {
	ctl1 mirror key web --only a --only b >k
	expect_output tallyfs-mirror:web cut -d: -f1,2 k
	# Other spellings of the same paths give the same key.
	$ctl mirror key web --only $m1/b/ --only $m1/a/x --only a | cmp - k
	ctl1 mirror key db >db
	ctl1 mirror key db --only $m1 | cmp - db

	expect_output 'revoked web' ctl1 mirror revoke web
	ctl1 mirror key db | cmp - db
	ctl1 mirror key web --only a --only b >new
	fails cmp k new
}

# The mirror must inherit rev_mark=%, which turns @status into %status.
# TEST: only_a_directory
a_mirror_token_carries_all_members_and_the_cluster_options() {
	machine one init --address $address1 -o rev_mark=%,consistency=leased >out
	token=$(tail -n 1 out | cut -d' ' -f5)
	machine two join $token --address $address2 >out
	mkdir one/a one/b
	echo 1 >one/a/f
	wait_for '[ $(ctl_on one status | grep -c $version) = 2 ]'

	token=$(token_from one --mirror web --only a)
	machine w1 join $token >out
	expect_output a ls w1
	expect_output 'role: mirror' grep '^role' w1/%status
	# Both members are upstreams, so the token works without its issuer.
	grep -o 'mirror=[^,]*' w1.conf/w1.conf | tr / '\n' | wc -l | output_is 2
	stop one.data
	machine w2 join $token >out
	expect_output 1 cat w2/a/f
}

# TEST: only_a_directory
a_mirror_token_has_the_new_address_of_a_renumbered_member() {
	machine one init --address 127.0.0.1:$port1 >out
	stop one.data
	$ctl renumber one.data one=127.0.0.2:$port1 >out
	machine one init >out
	wait_for 'ctl_on one member list | grep 127.0.0.2'
	machine w1 join $(token_from one --mirror web) >out
	expect_output mirror=127.0.0.2 grep -o 'mirror=[^:]*' w1.conf/w1.conf
}

assert_a_new_token_revives_w1_but_not_w2() {
	expect_output '' find . -maxdepth 1 -name 'w3*'
	wait_for 'grep revoked w1/@status'
	echo new >$m1/a/f
	token --mirror web --only a >t
	machine w1 join $(cat t) | mentions 'now uses this token'
	wait_for 'grep new w1/a/f'
	expect_output a cat w2/a/f
}

assert_an_expired_token_still_restarts_w1() {
	stop w1.data
	wait_for "machine w1 join $(cat brief) --json | grep 'label.:null'"
	expect_output a cat w1/a/f
}

join_w1_and_w2_with_token_t() {
	token --mirror web --only a >t
	token --mirror web --only a --ttl 1 >brief
	machine w1 join $(cat t) | mentions 'label web'
	machine w2 join - <t >out
	expect_output a cat w1/a/f
	expect_output a ls w2
	ctl1 mirror key web --only a | cmp - w1.conf/w1.key
	# A repeated join does not restart the daemon.
	cp w1.data/lock pid
	expect_output 'w1 is already a mirror, and its node is running.' machine w1 join $(cat t)
	cmp pid w1.data/lock
}

# The cluster first has both keys, and then only the new one. The mirrors renew theirs one at a
# time, and a write must reach the lower mirror after each step.
rotate_cluster_key_and_assert_writes_keep_arriving() {
	write_arrives() { echo $1 >$m1/a/x/f; wait_for "grep -x $1 web/a/x/f"; }
	renew_key() { ctl1 mirror key $2 --only $3 >$1.conf/$1.key; signal HUP $1.data; }
	old=$(cat secret)
	printf '%s\n' the-new-key-of-the-cluster "$old" >secret
	signal HUP $d1
	wait_for '[ $(ctl1 mirror key web | wc -l) = 2 ]'
	write_arrives one
	renew_key web site/web a/x
	write_arrives two
	renew_key site site a
	write_arrives three
	signal HUP web.data
	wait_for 'ctl_on site mirror list | grep ok$'

	# Remove the old key.
	sed -i 2d secret
	signal HUP $d1
	wait_for '[ $(ctl1 mirror key web | wc -l) = 1 ]'
	write_arrives four
	renew_key site site a
	write_arrives five
	renew_key web site/web a/x
	write_arrives six
}

join_site_and_then_web_below_it() {
	machine site join $(token --mirror site --only a) -o client=$address1 >out
	token --mirror site/web --only a/x >t
	machine web join $(cat t) -o mirror=$address1 >out
	expect_output x ls web/a
	grep -c $(cat client) web.conf/web.conf | output_is 0
	ctl_on site mirror key site/web --only a/x | cmp - web.conf/web.key
}

assert_doctor_reports_a_revoked_key() {
	ctl1 mirror revoke web >out
	wait_for 'grep revoked web/@status'
	expect_failure 1 '' ctl_on web doctor
	echo "$printed" | mentions 'token --mirror'
}

join_web_and_adopt_a_local_copy() {
	machine web join $(token --mirror web --only a) >out
	ctl_on web doctor | mentions 'mirror follows'
	(cd web/a; expect_output a $ctl get a/f)
	mkdir -m 700 other
	$ctl --endpoints $PWD/web adopt local --name $PWD/web/a >out 2>&1
	expect_output a cat local/f
}

mirror_reset_returns_once_the_mount_shows_the_new_cluster() {
	ctl1 put a/f wiped >out
	wait_for 'grep "mirror reset" web/@status'
	expect_output a cat web/a/f
	ctl_on web mirror reset >out
	expect_output wiped cat web/a/f
	expect_output f ls web/a
}

a_repeated_mirror_join_returns_once_the_new_key_is_in_effect() {
	machine web join $(token --mirror web --only a) >out
	ctl1 mirror revoke web >out
	wait_for 'grep revoked web/@status'
	machine web join $(token --mirror web --only a) >out
	expect_output 'health: ok' grep health: web/@status
	token --mirror web --only b >t
	machine web join $(cat t) >out
	expect_output b cat web/b/f
	# A join with a dead upstream is reverted.
	expect_failure 1 'its earlier options' \
		machine web join $(cat t) --timeout 1s -o mirror=$address1
	wait_for 'grep health:.ok web/@status'
}

join_site_without_a_mount_and_web_below_it() {
	token --mirror site >t
	$ctl --timeout 30s join $(cat t) --data site.data --config site.conf --no-service \
		-o nomount,client=$address1 >out
	machine web join $(cat t) -o mirror=$address1 >out
}

# The restored definition still lists this machine for the copy, whose service does not run.
# TEST: only_a_directory
status_lists_an_adopted_file_as_stopped_after_a_restore() {
	chmod 755 .
	echo 1 >hosts
	machine one init --address $address1 >out
	ctl_on one adopt hosts --name hosts >out
	ctl_on one backup saved >out
	stop one.data
	rm -r one.data one.conf
	machine one init --from saved --address $address2 >out
	wait_for 'ctl_on one status | grep "hosts: stopped"'
}

init_from_a_backup_restores_files_history_and_options() {
	machine one init --address $address1 -o retain=30d >out
	echo 1 >one/f
	echo 2 >one/f
	ctl_on one backup saved >out
	expect_output 600 stat -c %a saved
	ctl_on one snapshot save plain >out
	$ctl snapshot status saved | tail -n 1 | output_is 'checksum: ok'
	stop one.data

	mkdir two
	touch two/local
	cat saved | machine two init --from - --address $address2 >out
	cat two/f two/f@-1 | output_is 2 1
	expect_output f ls two
	expect_output local ls two.local
	fails cmp one.conf/one.key two.conf/two.key
	expect_output retain=30d grep -o retain=30d two.conf/two.conf

	# A plain snapshot has the files too.
	machine three init --from plain --address $address3 | mentions 'new key'
	expect_output 2 cat three/f
}

# The machine four first fails to join, because the member two is down. The error suggests --replace
# two.
assert_a_new_token_adds_and_replaces_members() {
	ctl_on one member list | wc -l | output_is 2
	token_from one >t
	machine three join $(cat t) --address $address3 >out
	stop two.data
	machine four join $(cat t) --address $address4 2>said >out
	machine four join $(cat t) $(grep -o -e '--replace two' said) >out
	ctl_on one member list | grep -c two | output_is 0
}

assert_one_of_two_racing_joins_gets_a_single_use_token() {
	token_from one --once --mirror web >t
	for name in w1 w2; do machine $name join $(cat t) >$name.said 2>&1 & done
	wait
	cat w?.said | mentions 'is a mirror'
	cat w?.said | mentions 'revoked or used'
	# Without a service, the same command starts the mirror after a reboot.
	winner=$(grep -l 'is a mirror' w?.said | cut -d. -f1)
	stop $winner.data
	machine $winner join $(cat t) 2>said | mentions already
	mentions 'revoked or used' <said
}

make_three_tokens_use_one_and_revoke_the_others() {
	machine one init --address $address1 | tail -n 1 | cut -d' ' -f5 >first
	token_from one --once >once
	token_from one --mirror web >web
	ctl_on one token list | awk '{ print $2, $3, $4 }' |
		output_is 'member - many' 'member - once' 'mirror web many'
	machine two join $(cat once) --address $address2 >out
	for id in $(ctl_on two token list | cut -d' ' -f1); do
		ctl_on one token revoke $id
	done | wc -l | output_is 2
	expect_output '[]' ctl_on one token list --json
}

# The mirror's token names only the member one, which leaves after two has joined.
# TEST: only_a_directory
a_mirror_follows_new_members_after_the_original_ones_leave() {
	machine one init --address $address1 >out
	echo 1 >one/f
	machine web join $(token_from one --mirror web) >out
	machine two join $(token_from one) --address $address2 >out
	port=$(grep -oP 'client=\K:\d+' two.conf/two.conf)
	wait_for 'grep $port web.data/upstreams'
	ctl_on one leave >out
	echo 2 >two/f
	wait_for 'grep -x 2 web/f'

	# The mirror remembers the new member across a restart.
	stop web.data
	echo 3 >two/f
	. web.conf/web.conf
	tallyfs $DATA $MOUNTPOINT -o $OPTIONS
	wait_for 'grep -x 3 web/f'

	# If it has lost that list, a new token fixes it.
	stop web.data
	rm web.data/upstreams
	echo 4 >two/f
	machine web join $(token_from two --mirror web) >out
	wait_for 'grep -x 4 web/f'
}

mirror_cluster_one_and_restore_its_snapshot_as_two() {
	machine one init --address $address1 >out
	echo saved >one/f
	ctl_on one snapshot save plain >out
	echo lost >one/f
	machine web join $(token_from one --mirror web) >out
	machine two init --from plain --address $address2 >out
	token_from two --mirror web >t
}

forget_the_clone_as_doctor_suggests() {
	fails ctl1 doctor
	mentions '^fault  *mirrors .* clone' <said
	expect_output 'forgot clone (web)' ctl1 $(grep -o 'mirror forget [a-z]*' said)
	expect_output '' ctl1 mirror forget --missing
	ctl1 doctor >out
	touch new/g
	ctl1 publish new --to a --wait --verbose | tail -n 1 | output_is '2 of 2 mirrors have it'
}

# twin and clone start from copies of web's data directory, and clone has another host name. It
# stops once the member has stored its name.
start_three_copies_of_a_mirror_and_stop_the_clone() {
	$ctl --timeout 30s join $(token --mirror web) $PWD/web --data web.data --config web.conf \
		--no-service >out
	stop web.data
	. web.conf/web.conf
	cp -a web.data twin.data
	cp -a web.data clone.data
	mkdir twin clone
	tallyfs web.data web -o $OPTIONS
	tallyfs twin.data twin -o $OPTIONS
	unshare -u sh -c "hostname clone; ${ctl%ctl}fs clone.data clone -o $OPTIONS"
	wait_for '[ $(ctl1 mirror list | grep -c current) = 3 ]'
	wait_for 'grep -ra "mirror/web clone" $d1/store'
	stop clone.data
}

# The node runs in a namespace without systemd, and its mount point is removed while it is stopped.
# TEST: only_a_directory
commands_suggested_by_doctor_start_a_node_without_systemd() {
	mkdir etc
	cp /etc/passwd /etc/group etc
	PATH=${ctl%/*}:$PATH unshare -m sh -e <<-'END'
		. "$source_tree/tests/lib/script.sh"
		. ./prelude.sh
		unset -f tallyctl tallyfs
		mount --bind etc /etc
		mount -t tmpfs run /run
		mkdir -p deep/m
		tallyctl --timeout 30s init deep/m --data one.data --address 127.0.0.1:$port1 >out
		echo kept >deep/m/f
		umount deep/m
		flock one.data/lock true
		chattr -i deep/m 2>/dev/null || :
		rm -r deep

		expect_failure 1 '' tallyctl doctor
		echo "$printed" >said
		grep -c 'systemctl\|journalctl' said | output_is 0
		# Run the suggested mkdir, and then the suggested start command.
		remedy 'run `(?=mkdir)'
		remedy 'run `'
		expect_output kept cat deep/m/f
		tallyctl doctor >out
		umount deep/m
	END
}

start_ten_more_mirrors() {
	for i in $(seq 10); do
		tallyfs $i.data \
			-o nomount,name=m$i,mirror=$(cat client),secret=$PWD/web.conf/web.key
		wait_for "ctl_on $i get f"
	done
}

# The member has been wiped. doctor on either side and recover must suggest the same command.
assert_all_messages_suggest_the_same_working_reset() {
	echo wiped >$m1/f
	wait_for 'grep "mirror reset" web/@status'
	fails ctl_on web doctor
	proposed '-> .*run `' >suggested
	proposed '^fault .*run `' | cmp - suggested
	fails ctl1 doctor
	# A member doesn't know the mirror's data directory.
	echo "$(proposed '-> save .*run `') --endpoints $PWD/web.data" | cmp - suggested
	fails $ctl recover $PWD/web.data
	proposed 'then run `' | cmp - suggested
	remedy 'then run `' >out
	expect_output wiped cat web/f
	ctl_on web doctor >out
}

revoke_a_mirror_and_rejoin_as_doctor_suggests() {
	machine web join $(token --mirror web) >out
	ctl1 mirror revoke web >out
	wait_for 'grep revoked web/@status'
	fails ctl_on web doctor
	join_command=$(remedy '-> run `' '' s/LABEL/web/)
	machine web join ${join_command##* } >out
	ctl_on web doctor >out

	fails ctl_on web status --hash
	at=web.data
	remedy 'see `' | mentions ' healthy'
	fails ctl1 mirror forget nobody
	at=$d1
	remedy 'see ' | mentions '^web '
}

# The key is first missing, then empty, the cluster's own, and truncated. Each error must name a
# command that prints a good one.
# TEST: member_with_client_port
commands_suggested_for_a_bad_mirror_key_work() {
	start_mirror() { tallyfs $PWD/web.data web -o mirror=$(cat client),secret=$PWD/key; }
	# Runs the command that follows these words in the last error message.
	make_key_as_suggested() { remedy "$1" '' s/LABEL/web/ >key; }
	mkdir web
	touch key
	chmod 600 key
	fails tallyfs $PWD/web.data web -o mirror=$(cat client)
	make_key_as_suggested 'output of `'
	start_mirror
	stop web.data
	for damage in ': >key' 'cp secret key' 'truncate -s -9 key'; do
		eval "$damage"
		fails start_mirror
		make_key_as_suggested '`'
		start_mirror
		expect_output a cat web/a/f
		stop web.data
	done

	# The key of a running mirror is emptied, and then revoked.
	start_mirror
	: >key
	fails ctl_on web doctor
	make_key_as_suggested '-> it must be the output of `'
	ctl_on web doctor >out
	ctl1 mirror revoke web >out
	wait_for 'grep revoked web/@status >said'
	make_key_as_suggested 'new one with `'
	signal HUP web.data
	wait_for 'grep "health: ok" web/@status'

	# The cluster does not know these labels yet.
	fails ctl1 mirror key site/web
	remedy 'run ' ' first' >key
	ctl1 mirror key site/web >key
	fails ctl1 mirror revoke forgotten
	remedy 'see ' ';' | mentions ' web  *0 .*current'
	remedy 'run ' ' first' >key
	expect_output 'revoked forgotten' ctl1 mirror revoke forgotten
}

# The joins fail for a used token (w2), a revoked one (w3), init instead of join (w4), and an
# expired token (w5).
# TEST: member_with_client_port
commands_suggested_by_a_failed_mirror_join_work() {
	join_as_suggested() {
		join_command=$(remedy 'run ' ' (on a member|again)' s/LABEL/web/)
		machine $1 join ${join_command##* } >out
		expect_output a cat $1/a/f
	}
	leave_as_suggested() {
		at=$1.data
		remedy 'run `' >left
		mv left said
		at=$d1
		expect_output "forgot $1 (web)" remedy 'until you run `'
	}
	token --mirror web --ttl 1 >expired
	made=$(date +%s)
	token --mirror web --once >used
	machine w1 join $(cat used) >out
	fails machine w2 join $(cat used)
	join_as_suggested w2
	token --mirror web >revoked
	ctl1 mirror revoke web >out
	fails machine w3 join $(cat revoked)
	join_as_suggested w3
	fails machine w4 init -o mirror=$(cat client) --address $address1
	join_as_suggested w4
	wait_for '[ $(date +%s) -gt $((made + 1)) ]'
	fails machine w5 join $(cat expired)
	join_as_suggested w5

	# A mirror must leave before it gets another label, role or cluster.
	fails machine w5 join $(token --mirror db)
	leave_as_suggested w5
	machine w5 join $(token --mirror db) >out
	fails machine w4 init
	leave_as_suggested w4
	machine w4 init --address $address1 >out
	token_from w4 --mirror web >foreign
	fails machine w3 join $(cat foreign)
	leave_as_suggested w3
	machine w3 join $(cat foreign) >out
}

# The joins fail for a revoked token (two), and for an expired one (three).
# TEST: only_a_directory
commands_suggested_by_a_failed_member_join_or_leave_work() {
	join_as_suggested() {
		join_command=$(remedy 'run ' ' on a member')
		machine $1 join ${join_command##* } --address $2 >out
		expect_output 1 cat $1/f
	}
	remove_three() {
		ctl_on one member remove three >out
		wait_for 'machine three init >said 2>&1 || :; grep "was removed" said'
	}
	at=one.data
	machine one init --address $address1 >out
	echo 1 >one/f
	token_from one --ttl 1 >expired
	made=$(date +%s)
	token_from one >revoked
	fails ctl_on one token revoke 1
	remedy 'see ' | grep -qw member
	ctl_on one token revoke $(cat revoked) >out
	fails machine two join $(cat revoked) --address $address2
	join_as_suggested two $address2
	wait_for '[ $(date +%s) -gt $((made + 1)) ]'
	fails machine three join $(cat expired) --address $address3
	join_as_suggested three $address3

	# A removed member is advised to join again, or to leave. Try both.
	join_three="machine three join $(token_from one) --address $address3"
	remove_three
	remedy 'run ' ', or' "s|tallyctl join - <<< TOKEN|$join_three|" >out
	expect_output 1 cat three/f
	remove_three
	at=three.data
	remedy ', or `' >out
	[ ! -e three.data ]

	# A stopped member can't leave, so another member must remove it.
	$join_three >out
	stop three.data
	fails ctl_on three leave
	at=one.data
	expect_output 'removed three' remedy 'run ' ' on another member' s/NAME/three/
}
