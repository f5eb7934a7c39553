#!/bin/sh
# run.sh TALLYFS [REGEX]: runs etcd's own integration tests, with each member replaced by a daemon.
#
# The tests come from Debian 13's package golang-etcd-server-dev. The first run unpacks that package
# and Go into build-etcd-suite/, and compiles for some minutes. It installs nothing. Needs root.
#
# A test that reaches into etcd's server, or needs one of its options, counts as skipped. The script
# fails if a test fails that expected.txt does not list.
set -eu
here=$(dirname "$(realpath "$0")")
TALLYFS=$(realpath "$1") only=${2:-.}
work=$(realpath -m "${ETCD_SUITE:-build-etcd-suite}")
root=$work/deb/r
suite=$root/usr/share/gocode/src/go.etcd.io/etcd/tests/integration
packages=". clientv3 clientv3/lease clientv3/concurrency clientv3/experimental/recipes
	clientv3/naming"
export TALLYFS GOPATH="$root/usr/share/gocode" GO111MODULE=off GOCACHE="$work/gocache" CGO_ENABLED=0

# These tests are about what tallyfs leaves out, or about the inside of etcd's cluster.
left_out='Authority|Member|Learner|TLS|Metric|V2|Discovery|MoveLeader|Quota|Alarm|HashKV'
left_out="$left_out|LeaseCheckpoint|PeriodicCheck|CompactHashCheck|CompactionHash|Corrupt|Cluster"
left_out="$left_out|Issue|Partition|Leader(ship)?Transfer|TransferLeader|Trac|RejectUnhealthy"
left_out="$left_out|RestartRemoved|Speedy|SnapshotAndRestart|BeforeTest|FirstCommit|Launch|Pause"
# These tests run although their names match.
kept=V3AuthRestartMember

trixie() {
	apt-get -o Dir::Etc::SourceList="$work/deb/sources.list" \
		-o Dir::Etc::SourceParts=/dev/null \
		-o Dir::State::Lists="$work/deb/lists" -o Dir::State::status="$work/deb/status" \
		-o Dir::Cache="$work/deb" -qq "$@"
}

unpack() (
	mkdir -p "$work/deb/lists/partial"
	cd "$work/deb"
	: >status
	archive=$(apt-get indextargets --format '$(REPO_URI)' 'Component: main' 'Label: Debian')
	echo "deb $(echo "$archive" | head -1) trixie main" >sources.list
	trixie update
	# shellcheck disable=SC2046
	trixie download $(trixie -s install --no-install-recommends golang-go \
		golang-etcd-server-dev golang-github-stretchr-testify-dev |
		awk '/^Inst golang/ { print $2 }')
	for package in *.deb; do dpkg -x "$package" unpacked; done
	mv unpacked r
)

# Makes a function of etcd's framework begin with a statement.
prepend() { sed -i -E "/^func \\($1\\(.*\\{\$/a $2" "$suite/cluster.go"; }

adapt() {
	prepend 'c \*cluster\) Launch' 'if true { c.outsideLaunch(t); return }'
	prepend 'c \*cluster\) waitLeader' 'if true { return outsideLeader(membs) }'
	prepend 'm \*member\) Close' 'm.outsideKill()'
	prepend 'm \*member\) Restart' 'if true { return m.outsideStart() }'
	prepend 'm \*member\) WaitStarted' 'if true { return }'
	prepend 'm \*member\) WaitOK' 'if true { outsideLeader([]*member{m}); return }'
	id='{ return types.ID(m.outsideStatus().Header.MemberId) }'
	sed -i -e "s/^\\(func (m \\*member) ID() types.ID\\) .*/\\1 $id/" \
		-e 's/^type member struct {/&\n\toutside outside/' "$suite/cluster.go"
}

# Runs one test in namespaces of its own, which end its daemons. Prints the result.
run() {
	if sed -n "/^func $2(/,/^}/p" ./*_test.go | grep -qE '\.(Metric\(|Server\(\)|s\.)'; then
		echo SKIP # The test reads the metrics or the fields of etcd's server.
		return
	fi
	unshare -nmpf --kill-child --mount-proc sh -c \
		'ip link set lo up; mount -t tmpfs tmpfs /mnt; TMPDIR=/mnt "$@"' - \
		"$1" -test.v -test.run "^$2\$" -test.timeout "$((120 * ${TEST_SCALE:-1}))s" \
		>"$3" 2>&1 || true
	# A test that calls into the missing server panics there. Any other panic is a failure.
	if grep -qE "^--- SKIP: $2 |^go.etcd.io/etcd/server/etcdserver\.\(\*EtcdServer" "$3" &&
		! grep -q '^panic: test timed out' "$3"; then echo SKIP
	elif grep -q "^--- PASS: $2 " "$3"; then echo PASS
	else echo FAIL
	fi
}

[ -d "$suite" ] || unpack
grep -q outsideLaunch "$suite/cluster.go" || adapt
cp "$here/outside.go" "$suite"
go=${GO:-$(ls "$root"/usr/lib/go-*/bin/go)}
mkdir -p "$work/logs"
: >"$work/results"
for package in $packages; do
	cd "$suite/$package"
	program=$work/$(basename "$PWD").test
	"$go" test -vet=off -ldflags='-s -w' -c -o "$program"
	for test in $("$program" -test.list '^Test' | grep '^Test' | grep -E "$only" |
		awk -v kept="$kept" -v left_out="$left_out" '$0 ~ kept || $0 !~ left_out'); do
		name=$(basename "$PWD").$test
		result=$(run "$program" "$test" "$work/logs/$name") note=
		if [ "$result" = FAIL ]; then
			note=$(sed -n "s/^$name  *//p" "$here/expected.txt")
			if [ "$note" ]; then result=EXPECTED; else note="see $work/logs/$name"; fi
		fi
		echo "$result $name $note" | tee -a "$work/results"
	done
done
cut -d' ' -f1 "$work/results" | sort | uniq -c | xargs
grep -q ^PASS "$work/results" && ! grep ^FAIL "$work/results"
