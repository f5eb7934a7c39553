#!/bin/sh
# etcd 3.4.16 forgets a lease with a negative id when it starts from its own snapshot.
#
# Expected: both leases are restored. A lease's id is an int64 that the client may choose, and etcd
# grants -5 as it grants 5.
#
# Seen: only the lease 5 is restored. The key of the lease -5 is still there, and still names that
# lease. So that key never expires.
#
# Why it matters: a snapshot can have current keys whose lease etcd no longer knows. A move back to
# this version loses such leases, although the file has them.
#
# Version: etcd 3.4.16 (conda-forge). Output:
#
#   before: leases -5 5; leases of the keys -5 5
#   after: leases 5; leases of the keys -5 5
#
# Needs micromamba, curl, and the ports 27392 and 27393 on loopback. Fails if the output differs.
set -eu
tmp=$(mktemp -d) pid=
trap '[ -z "$pid" ] || { kill $pid; wait $pid || true; } 2>/dev/null; rm -rf "$tmp"' EXIT
trap 'exit 1' HUP INT TERM
cd "$tmp"
micromamba create -y -q -p "$tmp/etcd" -c conda-forge etcd=3.4.16 >/dev/null
PATH=$tmp/etcd/bin:$PATH url=http://127.0.0.1:27392

call() { curl -sf "$url/v3/$1" -d "$2"; }
numbers() { grep -o "\"$1\":\"[-0-9]*" | cut -d'"' -f4 | sort -n | xargs; }
start() {
	etcd --data-dir "$1" --listen-client-urls $url --advertise-client-urls $url \
		--listen-peer-urls http://127.0.0.1:27393 2>>log &
	pid=$!
	for _ in $(seq 200); do
		call kv/range '{"key": "YQ=="}' >/dev/null && return
		sleep 0.1
	done
	return 1
}
show() {
	echo "$1: leases $(call lease/leases '{}' | numbers ID); leases of the keys" \
		"$(call kv/range '{"key": "YQ==", "range_end": "Yw=="}' | numbers lease)"
}

start first
call lease/grant '{"ID": "5", "TTL": "600"}' >/dev/null
call lease/grant '{"ID": "-5", "TTL": "600"}' >/dev/null
call kv/put '{"key": "YQ==", "lease": "5"}' >/dev/null
call kv/put '{"key": "Yg==", "lease": "-5"}' >/dev/null
show before >seen
etcdctl --endpoints $url snapshot save saved.db >>log 2>&1
kill $pid
wait $pid 2>/dev/null || true
pid=
etcdctl snapshot restore saved.db --data-dir second >>log 2>&1
start second
show after >>seen
cat seen
diff - seen <<'END'
before: leases -5 5; leases of the keys -5 5
after: leases 5; leases of the keys -5 5
END
