#!/bin/bash
# Run by `make bench-peers`: measures tallyfs and etcd side by side. Each has three nodes on this
# machine, and the values have 256 bytes. The part `files` compares with GlusterFS and MooseFS
# instead, as files.py describes.
#
#	PAIRS=3 BENCH_SECONDS=1   how often each case is measured, and for how long
#	PARTS="rates watchers keys mount files"   what is measured; the first three use etcd's API
#	WATCHERS=1000 KEYS=1000000                the sizes of those two parts
#	BASE=COMMIT               compares with that commit of tallyfs too
#	OPTIONS=allow_other       more mount options
#
# The systems take turns within each case. A ratio is the median of the ratios of these turns.
# A missed aim is a result, not a failure: the exit status is 0 if everything could be measured.
set -euo pipefail
cd "$(dirname "$0")/../../.."
export LC_ALL=C
build=${BUILD:-build} pairs=${PAIRS:-3} seconds=${BENCH_SECONDS:-1} base=${BASE:+base}
etcd="build-etcd/usr/bin/etcd"

wanted() { [[ " ${PARTS:-$1} " == *" $1 "* ]]; }

# Installing these packages would start their servers. So they are unpacked into build-peers, with
# the packages that they need and this system lacks.
unpack_peers() (
	mkdir -p build-peers/{usr,etc}
	cd build-peers
	apt-get --simulate install --no-install-recommends glusterfs-server nginx \
		moosefs-{master,chunkserver,client} | awk '/^Inst/ && $3 !~ /^\[/ { print $2 }' |
		xargs -r apt-get download -qq -o APT::Sandbox::User=root
	shopt -s nullglob
	for package in *.deb; do dpkg-deb --extract "$package" .; done
	for top in bin sbin lib; do [ ! -d $top ] || cp -a $top usr/; done
	rm -f ./*.deb
	touch complete
)

if [ "${1:-}" != inside ]; then
	if wanted files; then
		[ -e build-peers/complete ] || unpack_peers
		PYTHONPATH=tests/bench/compare python3 -B tests/bench/peers/files.py
		tests/bench/peers/chart.sh
		[ "${PARTS:-}" != files ] || exit 0
	fi
	if [ -n "$base" ] && [ ! -x "build-$BASE/build/tallyfs" ]; then
		mkdir -p "build-$BASE"
		git archive "$BASE" | tar -x -C "build-$BASE"
		make -C "build-$BASE" -j"$(nproc)" BUILD=build >/dev/null
	fi
	# All processes, mounts and ports end with these namespaces.
	scratch=$(mktemp -d)
	trap 'rm -rf "$scratch"' EXIT
	unshare --net --pid --mount-proc --kill-child tests/bench/peers/run.sh inside "$scratch"
	exit
fi
scratch=$2
ip link set lo up
declare -A command pid
port=7000

await() {
	for _ in $(seq 3000); do
		! "$@" >/dev/null 2>&1 || return 0
		sleep 0.01
	done
	echo "bench-peers: waited in vain for: $*" >&2
	exit 1
}

# leader SYSTEM: its number, from 0.
leader() {
	for n in 0 1 2; do
		case $1 in
		etcd) curl -s --noproxy '*' "http://127.0.0.1:237$n/metrics" |
			grep -x 'etcd_server_is_leader 1' ;;
		*) grep -sx 'role: leader' "$scratch/$1/$n/@status" ;;
		esac >/dev/null && echo $n && return
	done
	return 1
}

# load SYSTEM NODE OPERATION CLIENTS SECONDS. Node 0 is the leader.
load() {
	local node=$((($(leader "$1") + $2) % 3))
	case $1 in
	etcd) "$build/tests/bench/peers/etcd_load" "237$node" "${@:3}" ;;
	api) "$build/tests/bench/peers/etcd_load" "247$node" "${@:3}" ;;
	*) "$build/tests/bench/peers/mount_load" "$scratch/$1/$node" "${@:3}" ;;
	esac
}

start_node() {
	${command[$1]} 2>>"$scratch/log" &
	pid[$1]=$!
	disown
}

await_mount() {
	await grep -x 'health: ok' "$1/@status"
	stat -f -c %T "$1" | grep -q fuse
}

# start_tallyfs SYSTEM PROGRAM CONSISTENCY[,OPTION...]
start_tallyfs() {
	port=$((port + 3))
	local members=n0=127.0.0.1:$port/n1=127.0.0.1:$((port + 1))/n2=127.0.0.1:$((port + 2))
	(umask 077; echo what all of us know >"$scratch/key")
	for i in 0 1 2; do
		mkdir -p "$scratch/$1/$i"
		command[$1$i]="$2 $scratch/$1/data$i $scratch/$1/$i -f -o secret=$scratch/key"
		command[$1$i]+=" -o name=n$i,cluster=$members,consistency=$3${OPTIONS:+,$OPTIONS}"
		[ "$1" != api ] || command[$1$i]+=,etcd=127.0.0.1:247$i,etcd_tls=off
		start_node "$1$i"
	done
	for i in 0 1 2; do await_mount "$scratch/$1/$i"; done
	await leader "$1"
	load "$1" 0 overwrite 64 0
}

# One node with its data in memory shows what a write would cost if replication and the disk were
# free.
start_alone() {
	mkdir -p "$scratch"/alone/{0,memory}
	mount -t tmpfs tmpfs "$scratch/alone/memory"
	command[alone]="$build/tallyfs $scratch/alone/memory/data $scratch/alone/0 -f"
	command[alone]+=" ${OPTIONS:+-o $OPTIONS}"
	start_node alone
	await_mount "$scratch/alone/0"
	load alone 0 overwrite 64 0
}

start_etcd() {
	local url=http://127.0.0.1
	for i in 0 1 2; do
		command[etcd$i]="$etcd --name n$i --data-dir $scratch/etcd$i
			--listen-client-urls $url:237$i --advertise-client-urls $url:237$i
			--listen-peer-urls $url:238$i --initial-advertise-peer-urls $url:238$i
			--initial-cluster n0=$url:2380,n1=$url:2381,n2=$url:2382"
		start_node "etcd$i"
	done
	await leader etcd
	load etcd 0 overwrite 64 0
}

median() { sort -g | awk '{ v[NR] = $1 } END { print v[int((NR + 1) / 2)] }'; }

# measure OPERATION NODE CLIENTS SYSTEM...
measure() {
	local systems=("${@:4}") roles=(leader follower1 follower2)
	rm -f "$scratch"/rates.*
	# The first read of a file fills the kernel's cache. Overwrites start cold: a follower meets
	# the versions that the leader wrote.
	for system in "${systems[@]}"; do
		[ "$1" != read ] || [ "$system" = etcd ] || [ "$system" = api ] ||
			load "$system" "$2" "$1" "$3" 0.4 >/dev/null
	done
	for turn in $(seq "$pairs"); do
		for i in "${!systems[@]}"; do
			system=${systems[(i + turn) % ${#systems[@]}]}
			load "$system" "$2" "$1" "$3" "$seconds" >>"$scratch/rates.$system"
		done
	done
	printf '%s %s clients=%s, a second:' "$1" "${roles[$2]}" "$3"
	for system in "${systems[@]}"; do
		printf ' %s=%s' "$system" "$(median <"$scratch/rates.$system")"
	done
	echo
}

# verdict WHAT VALUE ['CONDITION']
verdict() {
	printf '    %-32s %6.2f' "$1" "$2"
	[ -z "${3:-}" ] || awk -v value="$2" \
		"BEGIN { printf \"   aim $3: %s\", (value $3) ? \"met\" : \"MISSED\" }"
	echo
}

# ratio SYSTEM OTHER [AIM]: of the last case, if it had OTHER.
ratio() {
	[ ! -e "$scratch/rates.$2" ] || verdict "$1/$2" \
		"$(paste "$scratch/rates.$1" "$scratch/rates.$2" | awk '{ print $1 / $2 }' |
			median)" "${3:+>= $3}"
}

# listing SYSTEM NODES [AIM]: each node lists the files for its first time.
listing() {
	"$build/tallyctl" --endpoints "$scratch/$1/data0" --timeout 60s \
		publish "$scratch/many" --to many >/dev/null
	for node in $2; do
		await test -e "$scratch/$1/$node/many/file100000"
		timed ls -l "$scratch/$1/$node/many"
	done >"$scratch/times.listing"
	verdict "$1" "$(median <"$scratch/times.listing")" "${3:-}"
}

timed() {
	local began=$EPOCHREALTIME
	"$@" >/dev/null
	awk "BEGIN { print $EPOCHREALTIME - $began }"
}

save() { echo x | dd of="$1" status=none; }
kill_and_save() { kill -KILL "${pid[leased$1]}" && save "$2"; }

# outage NODE WHAT AIM: kills a node of the leased cluster, and times two saves on another one.
outage() {
	rm -f "$scratch"/times.*
	for _ in 1 2 3 4 5; do
		local node=$((($(leader leased) + $1) % 3))
		local file=$scratch/leased/$(((node + 1) % 3))/outage
		# A node holds a lease only while a program reads. This reader ends with the node.
		"$build/tests/bench/peers/mount_load" "$scratch/leased/$node" read 1 60 \
			>/dev/null 2>&1 &
		[ "$1" = 0 ] || await grep -x 'read_lease: held' "$scratch/leased/$node/@status"
		timed kill_and_save $node "$file" >>"$scratch/times.first"
		timed save "$file" >>"$scratch/times.second"
		await flock -n "$scratch/leased/data$node/lock" true
		start_node "leased$node"
		await_mount "$scratch/leased/$node"
	done
	echo "SIGKILL of $2, seconds:" \
		"first saves $(xargs printf '%.3f ' <"$scratch/times.first")second saves" \
		"$(xargs printf '%.3f ' <"$scratch/times.second")"
	verdict "first save, slowest" "$(sort -g "$scratch/times.first" | tail -n 1)" "$3"
}

"$etcd" --version | sed -n 1p
start_etcd
if wanted rates || wanted watchers || wanted keys; then
	. tests/bench/peers/etcd_api.sh
	wanted mount || exit 0
	# The mounts are compared with an etcd that has no keys from the other parts.
	for node in {etcd,api}{0,1,2}; do kill -KILL "${pid[$node]}"; done
	for n in 0 1 2; do await test ! -e "/proc/${pid[etcd$n]}/fd/0"; done
	rm -rf "$scratch"/etcd?
	start_etcd
fi
for consistency in linearizable leased serial; do
	start_tallyfs $consistency "$build/tallyfs" $consistency
done
if [ -n "$base" ]; then
	start_tallyfs base "build-$BASE/build/tallyfs" linearizable
	start_tallyfs base-serial "build-$BASE/build/tallyfs" serial
	start_alone
fi

for aims in "1 5 0.95 1.5" "64 3 1.3 2"; do
	read -r clients leased_aim read_aim write_aim <<<"$aims"
	for node in 0 1 2; do
		if [ $node = 2 ]; then
			measure read $node "$clients" etcd leased serial ${base:+base-serial}
		else
			measure read $node "$clients" etcd leased serial linearizable $base
			ratio linearizable etcd 1
		fi
		ratio linearizable base "$read_aim"
		ratio leased etcd "$leased_aim"
		ratio leased serial 0.8
		ratio serial base-serial 0.95
		ratio leased base-serial
	done
	for node in 0 1; do
		measure overwrite $node "$clients" etcd leased linearizable $base
		ratio linearizable etcd 1
		ratio leased etcd 1
		ratio linearizable base "$write_aim"
	done
	if [ -n "$base" ]; then
		measure overwrite 0 "$clients" alone base
		ratio alone base
	fi
	for operation in ${base:+stat readdir create}; do
		measure "$operation" 0 "$clients" linearizable base
		ratio linearizable base 0.95
	done
done

outage 1 "a holder of a lease" "<= 0.3"
outage 0 "the leader" "< 0.8"

mkdir "$scratch/many"
(cd "$scratch/many" && seq -f 'file%06.0f' 100000 | xargs touch)
start_tallyfs leased-noacl "$build/tallyfs" leased,noacl
echo "first ls -l of 100,000 files, seconds:"
verdict "a local directory" "$(timed ls -l "$scratch/many")"
listing linearizable 0
listing serial "0 1 2"
listing leased "0 1 2" "<= 2"
listing leased-noacl "0 1 2"
