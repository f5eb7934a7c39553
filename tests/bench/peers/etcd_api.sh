# shellcheck shell=bash
# Sourced by run.sh: the same gRPC client against etcd, and against tallyfs as the system "api".

api_rates() {
	for aims in "1 1.3 1.3" "64 3 2"; do
		read -r clients read_aim write_aim <<<"$aims"
		for node in 0 1; do
			measure read $node "$clients" etcd api
			ratio api etcd "$read_aim"
			measure overwrite $node "$clients" etcd api
			ratio api etcd "$write_aim"
		done
	done
}

# The rate counts puts, each of which waits until all watchers have the previous one.
api_watchers() {
	measure watch 1 "${WATCHERS:-1000}" etcd api
	ratio api etcd 1
}

# resident SYSTEM FIELD: the sum over its nodes, in MiB.
resident() {
	for n in 0 1 2; do grep "^$2:" "/proc/${pid[$1$n]}/status"; done |
		awk '{ kb += $2 } END { print kb / 1024 }'
}

api_keys() {
	for system in etcd api; do load $system 0 fill 64 "${KEYS:-1000000}"; done
	for field in VmRSS RssAnon; do
		echo "$field of three nodes with ${KEYS:-1000000} keys, MiB:" \
			"etcd=$(resident etcd $field) api=$(resident api $field)"
		verdict api/etcd "$(awk \
			"BEGIN { print $(resident api $field) / $(resident etcd $field) }")" \
			"<= 0.333"
	done
	measure page 0 1 etcd api
	ratio api etcd 1
}

start_tallyfs api "$build/tallyfs" linearizable
for part in rates watchers keys; do
	! wanted $part || api_$part
done
