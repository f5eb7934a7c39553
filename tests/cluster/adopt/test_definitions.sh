# shellcheck shell=sh
# Tests the definitions of copies with adopt, unadopt and join, on loopback. The machines a, b and c
# are directories, each with a node. A command on a machine sees that machine's directory "etc" as
# $etc, so all have the same paths.
#
# A definition is the shared file @copies/NAME. It has a copy's options, and a line such as [b] for
# each member that should follow it. `join --like a` adopts all that a has.
#
# - $ctl is the path of tallyctl.
# - The line above a test gives its setup, its number of nodes, and any mount options.
# - expect_said looks for one matching line in "said", where `quietly` puts its output.
# - expect_words compares output with its lines joined by spaces.
# - expect_failure takes an exit status and a part of the message.
# - A running daemon holds a lock on DATA/lock, which begins with its pid.
. "$OLDPWD/tests/cluster/ctl/expect.sh"
chmod 755 .
mkdir etc a a/etc b b/etc c c/etc
etc=$PWD/etc
wrapper=  # The command under which `on` runs tallyctl.
services=

stop_node() {
	[ ! -e $1/data/lock ] || flock -n $1/data/lock true || kill $(cut -d' ' -f1 $1/data/lock)
	[ ! -e $1/data/lock ] || flock $1/data/lock true
}

clean_up() {
	kill $services 2>/dev/null || :
	wait
	for machine in a b c; do stop_node $machine; done
}
trap clean_up EXIT

# inside MACHINE COMMAND...: replaces the shell by a command on that machine.
inside() {
	machine=$PWD/$1
	shift
	TALLYCTL_STATE=$machine/state exec unshare --mount \
		sh -c 'mount --bind $0/etc etc && exec "$@"' $machine "$@"
}

# on MACHINE ARGUMENT...: runs tallyctl there.
on() (
	name=$1
	shift
	inside $name $wrapper $ctl --timeout 30s --endpoints $PWD/$name/data "$@"
)

# set_up MACHINE ARGUMENT...: runs init or join with the machine's paths and ports. The node starts
# outside of `inside`, so that the test can see its mount.
set_up() {
	name=$1
	shift
	TALLYCTL_STATE=$PWD/$name/state $ctl --timeout 30s "$@" $PWD/$name/shared --name $name \
		--no-service --data $name/data --config $name/conf \
		--address 127.0.0.1:$(printenv RAFT_PORT_$name) \
		-o timeout=30s,client=127.0.0.1:$(printenv CLIENT_PORT_$name)
}

token() { on a token | sed -n 's/^tallyctl join - <<< //p'; }

# Runs join on a machine that is a member already.
join_again() {
	name=$1
	shift
	on $name join --no-service --data $name/data --config $name/conf "$@"
}

# members NAME...: founds the cluster on a, and joins the named machines.
members() {
	quietly set_up a init
	for name; do quietly set_up $name join $(token); done
}

# follow MACHINE COPY: starts the service that keeps that copy up to date.
follow() {
	inside $1 $ctl pull --follow $etc/$2 --timeout 30s >>log 2>&1 &
	services="$services $!"
}

# Adopts a's directory $1 with a command that copies its file "conf" to $etc/$1.loaded.
define() {
	mkdir a/etc/$1
	echo shared >a/etc/$1/conf
	quietly on a adopt $etc/$1 --name $1 -- cp $etc/$1/conf $etc/$1.loaded
}

# reports COPY MACHINE STATE: succeeds if status has such a row.
reports() { on a status --verbose | grep -q "^$1 *$2 *$3"; }
is_healthy() { on a status >/dev/null; }

# answer TEXT MACHINE ARGUMENT...: runs tallyctl on a terminal, and types TEXT.
answer() {
	text=$1 name=$2
	shift 2
	command="$ctl --endpoints $PWD/$name/data $*"
	echo "$text" | (inside $name script -qec "$command" /dev/null) >said
}

# The definition contains a command, which b would run as root. b needs --yes or the answer y for
# that; until then nothing is adopted or run.
# TEST: empty_machines 3
command_runs_only_after_root_has_agreed() {
	members b
	define app
	expect_failure 1 'add --yes' on b adopt $etc/app
	expect_failure 1 'add --yes' on b adopt $etc/app --json
	quietly on b adopt $etc/app --dry-run
	expect_refusal 'nothing was adopted' join_again b --like a
	expect_said 'command = cp'
	expect_failure 1 '' answer n b adopt $etc/app
	[ ! -e b/etc/app.loaded ]
	expect_output '[]' on b adopt --json

	answer y b adopt $etc/app
	expect_said "+ command = cp $etc/app/conf $etc/app.loaded"
	expect_file b/etc/app.loaded shared
}

# a changes the definition. b differs until it adopts again, but honours the new exclude pattern
# immediately. When a removes the test, b is warned.
# TEST: empty_machines 3
changed_option_is_reported_until_each_member_takes_it() {
	members b
	define app
	quietly on b adopt $etc/app --yes
	follow a app
	follow b app
	quietly on a adopt $etc/app --exclude secret --test "test ! -e $etc/forbidden"
	expect_said 'degraded until its other machines run'
	eventually reports app b differs
	expect_failure 1 "options (test, exclude)" on a status
	echo mine >b/etc/app/secret
	expect_refusal 'definition excludes it' on b publish $etc/app

	quietly on b adopt $etc/app --yes
	eventually is_healthy
	sed -i '/^test/d' a/state/copies/*.conf
	quietly on a adopt $etc/app --all
	quietly on b adopt $etc/app --yes
	expect_said 'warning: this removes the test'
}

# b installs a change before it has taken the command that a has added.
# TEST: empty_machines 3
taking_a_reload_loads_what_was_installed_without_it() {
	members b
	mkdir a/etc/app
	echo first >a/etc/app/conf
	quietly on a adopt $etc/app --name app
	expect_said "On each other machine, run: tallyctl adopt $etc/app"
	quietly on b adopt $etc/app --yes
	follow a app
	follow b app
	eventually is_healthy
	quietly on a adopt $etc/app -- cp $etc/app/conf $etc/loaded
	[ ! -e a/etc/loaded ]
	expect_failure 1 'b: app: differs' on a status

	echo second >a/etc/app/conf
	quietly on a publish $etc/app
	expect_said 'is loaded on a, and installed on b (no service was reloaded)'
	quietly on b adopt $etc/app --yes
	expect_file b/etc/loaded second
	rm b/etc/loaded
	quietly on b adopt $etc/app --yes
	[ ! -e b/etc/loaded ]
}

# The options files are written by hand, as before there were definitions. b's service starts first
# and creates the definition. a then differs from it, but keeps its own test.
# TEST: empty_machines 3
old_copies_define_themselves_and_keep_their_options() {
	members b
	mkdir a/shared/app
	for name in b a; do
		mkdir -p $name/state/copies
		printf '%s\n' "path = $etc/app" 'name = app' "node = $PWD/$name/data" \
			"test = true $name" >$name/state/copies/app.conf
		follow $name app
		eventually sh -c "grep -qs '^.$name.$' a/shared/@copies/app"
	done
	eventually reports app a differs
	expect_output 'test = true a' grep ^test a/state/copies/app.conf
}

# TEST: empty_machines 2
join_asks_on_the_terminal_although_the_token_came_through_a_pipe() {
	members b
	define app
	on a token >line
	answer y b join - --like a --no-service --data b/data --config b/conf '<line'
	expect_said 'y/N'
	diff -r a/etc/app b/etc/app
}

# c has only the copy app, with a variant (conf##c) and a local option. It dies, and d replaces it.
# d must get the same, and keep its own stock file aside.
# TEST: empty_machines 3
replacement_gets_the_copies_and_variants_of_the_dead_member() {
	members b
	quietly set_up c join $(token)
	define app
	define other
	echo special >'a/shared/app/conf##c'
	quietly on c adopt $etc/app --yes --local --edits revert
	stop_node c
	eventually reports c '[^ ]* *down'
	chattr -i c/shared 2>/dev/null || :
	rm -r c
	mkdir -p d/etc/app
	echo stock >d/etc/app/stock
	export RAFT_PORT_d=$RAFT_PORT_c CLIENT_PORT_d=$CLIENT_PORT_c
	trap 'stop_node d; clean_up' EXIT

	# Neither a typo nor a variant that can't move may make the cluster forget the copy.
	expect_failure 1 'has not replaced c' set_up d join $(token) --replace c --like typo
	cp -a a/shared/app pending
	touch pending/new
	quietly on a publish pending --to app --confirm 10m
	revision=$(sed -n 's/^Revision \([0-9]*\).*/\1/p' said)
	expect_failure 1 confirm join_again d --replace c --yes
	expect_failure 1 'run: tallyctl join --replace c' join_again d --replace c --yes
	echo "$printed" | grep -q 'If c made them, enable its timer'
	eventually reports app d missing
	# That report suggests a plain join, which would install the common file.
	quietly join_again d
	expect_said 'app/conf##c.*tallyctl join --replace c'
	quietly on a confirm $revision
	quietly join_again d --replace c --yes --json
	expect_said '"copies": *\[{"name": *"app", *"adopted": *true}\]'
	expect_file d/etc/app.loaded special
	expect_words 'conf conf##d new' ls a/shared/app
	expect_output stock find d/state -name stock -exec cat {} +
	grep -q 'edits = revert' d/state/copies/*.conf
	[ ! -e d/etc/other ]
	quietly join_again d --json
	expect_said '"changed": *false'
}

# While b's join waits at its question, a adds the path "more" to the definition. The answer does
# not cover that.
# TEST: empty_machines 3
join_adopts_only_the_paths_that_it_has_shown() {
	members b
	define app
	mkdir a/etc/more
	mkfifo keyboard
	command="$ctl join --no-service --data b/data --config b/conf --like a"
	(inside b script -qfec "$command" /dev/null) <keyboard >screen &
	exec 3>keyboard
	eventually grep -q y/N screen
	quietly on b unadopt $etc/app
	quietly on a unadopt $etc/app
	rm -r a/shared/app
	quietly on a adopt $etc/app $etc/more --name app -- cp $etc/app/conf $etc/app.loaded
	echo y >&3
	wait $! || :
	grep -q "^path = $etc/app" b/state/copies/*.conf
	[ ! -e b/etc/more ]
}

# The test of app needs the files of tls, which is adopted later.
# TEST: empty_machines 3
join_retries_a_copy_whose_test_needs_another() {
	members b
	mkdir a/etc/app a/etc/tls
	touch a/etc/app/conf a/etc/tls/key
	quietly on a adopt $etc/app --name app --test "test -e $etc/tls/key"
	quietly on a adopt $etc/tls --name tls
	quietly join_again b --like a --yes
	[ -e b/etc/app/conf ]
	expect_refusal 'no member or definition' join_again b --like nobody
}

# b leaves the definition, and then stops. a's unadopt works locally, and its repetition with a
# quorum deletes the definition.
# TEST: empty_machines 3
unadopt_needs_no_quorum_and_the_last_one_deletes_the_definition() {
	members b
	define app
	expect_refusal 'nothing was adopted' join_again b --like a
	eventually reports app b missing
	quietly on b unadopt $etc/app
	expect_failure 1 'not in an adopted copy' on b unadopt $etc/app

	stop_node b
	quietly on a unadopt $etc/app --timeout 1s
	expect_said 'run this command again'
	expect_output '[]' on a adopt --json
	quietly set_up b join
	quietly on a unadopt $etc/app
	[ ! -e a/shared/@copies/app ]
}

# killed_at CALL N COMMAND...: kills tallyctl before its Nth call. Fails if it makes fewer.
killed_at() {
	wrapper="env ASAN_OPTIONS=detect_leaks=0 strace -o trace -e trace=$1"
	wrapper="$wrapper -e inject=$1:signal=KILL:when=$2"
	shift 2
	status=0
	"$@" >said 2>&1 || status=$?
	wrapper=
	[ $status = 137 ]
}

# for_each_crash SET_UP CHECK COMMAND...: kills the command before each request to the node and each
# rename, and expects a second run to finish the work.
for_each_crash() {
	prepare=$1 check=$2
	shift 2
	for call in sendmsg renameat; do
		n=0 killed=yes
		while [ $killed ]; do
			n=$((n + 1))
			$prepare
			killed_at $call $n "$@" || killed=
			quietly "$@"
			$check
		done
		[ $n -gt 2 ] || wrong "tallyctl has hardly called $call"
	done
}

forget_app_everywhere() {
	on a unadopt $etc/app >/dev/null 2>&1 || :
	rm -rf a/shared/app
}

a_has_defined_app() {
	expect_output conf ls a/shared/app
	expect_output 'command = true' grep -h ^command a/state/copies/*.conf
	expect_words 'command = true [a]' grep '^command\|^\[' a/shared/@copies/app
}

# TEST: empty_machines 3
killed_adopt_is_finished_by_repeating_it() {
	members
	mkdir a/etc/app
	touch a/etc/app/conf
	for_each_crash forget_app_everywhere a_has_defined_app \
		on a adopt $etc/app --name app -- true
}

give_b_the_stock_files() {
	on b unadopt $etc/app >/dev/null 2>&1 || :
	rm -rf b/etc/* b/state
	mkdir b/etc/app
	echo stock >b/etc/app/conf
}

b_is_finished() {
	expect_file b/etc/app.loaded shared
	grep -rqs stock b/state/*/replaced || wrong "the stock file is lost"
}

# TEST: empty_machines 3
killed_join_is_finished_by_repeating_it() {
	members b
	define app
	for_each_crash give_b_the_stock_files b_is_finished join_again b --like a --yes
}
