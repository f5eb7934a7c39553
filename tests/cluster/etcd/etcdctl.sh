# shellcheck shell=sh
# etcdctl's commands, for test_etcd_server.c. A function prints nothing unless a check fails.
export ETCDCTL_ENDPOINTS="$e3,$e1,$e2" ETCDCTL_COMMAND_TIMEOUT=30s ETCDCTL_DIAL_TIMEOUT=30s
export ETCDCTL_CACERT=ca.crt ETCDCTL_CERT=client.crt ETCDCTL_KEY=client.key
background=
trap '[ -z "$background" ] || kill $background' EXIT

# says EXPECTED COMMAND...: the lines of the output are compared as words.
says() {
	expected=$1; shift
	got=$(echo $("$@"))
	[ "$got" = "$expected" ] || { echo "$*: '$got' instead of '$expected'"; exit 1; }
}
await() {
	for _ in $(seq 600); do ! "$@" >/dev/null 2>&1 || return 0; sleep 0.05; done
	echo "waited in vain for: $*"; exit 1
}
spawn() { out=$1; shift; "$@" >"$out" 2>&1 & background="$background $!"; }
count() { pattern=$1; shift; "$@" 2>&1 | grep -c "$pattern"; }
lists_urls() {
	says "$e1 $e2 $e3" sh -c 'etcdctl member list | cut -d, -f3,5 | sort | cut -d, -f2'
}

members() {
	await eval '(lists_urls)'
	says 3 count 'is healthy' etcdctl endpoint health --cluster
	says 3 count ', 3.5.16, ' etcdctl endpoint status
	says 1 count 'B, true, ' etcdctl endpoint status
}

keys() {
	says OK etcdctl put name alice
	says alice cat "$m2/keys/name"
	revision=$(etcdctl get name -w fields | sed -n 's/"ModRevision" : //p')
	printf bob >"$m1/keys/name"
	says "name bob" etcdctl get name
	says "name alice" etcdctl get name --rev "$revision"
	says OK etcdctl put name/x 1
	says "name bob name/x 1" etcdctl get name --prefix
	says "name bob" etcdctl get name --consistency s
	printf 'value("name") = "bob"\n\nput t yes\n\nput t no\n\n' | says "SUCCESS OK" etcdctl txn
	says 1 etcdctl del t
	spawn watched etcdctl watch name --rev "$revision"
	await grep -x bob watched
	printf carol >"$m2/keys/name"
	await grep -x carol watched
}

leases() {
	lease=$(etcdctl lease grant 600 | cut -d' ' -f2)
	says OK etcdctl put --lease "$lease" leased 1
	says "lease $lease keepalived with TTL(600)" etcdctl lease keep-alive --once "$lease"
	says 1 count 'keys(\[leased\])' etcdctl lease timetolive --keys "$lease"
	says "found 1 leases $lease" etcdctl lease list
	says "lease $lease revoked" etcdctl lease revoke "$lease"
	says "" etcdctl get leased
	says inside etcdctl lock mutex echo inside
	spawn elected etcdctl elect office first
	await grep -x first elected
	spawn observed etcdctl elect --listen office
	await grep -x first observed
}

commands() {
	await sh -c "echo >$m1/elected && echo >$m2/elected"
	keys
	leases
	spawn mirror etcdctl make-mirror --prefix name --dest-prefix copy --dest-cacert ca.crt \
		--dest-cert client.crt --dest-key client.key --dest-insecure-transport=false "$e2"
	await grep -x carol "$m1/keys/copy"
	says OK etcdctl put name dave
	await grep -x dave "$m1/keys/copy"
	# This takes a minute, and judges the machine's speed.
	[ -z "${ETCD_CHECK_PERF:-}" ] || says 1 count '^PASS$' etcdctl check perf
}
