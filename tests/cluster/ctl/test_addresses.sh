# shellcheck shell=sh
# Tests host names with several addresses. tallyctl gets its own /etc/hosts in a mount namespace.

# Nothing listens on 127.0.0.2, and the server on 127.0.0.3 never answers. The C library sorts both
# before the node's 127.0.0.4, because they are nearer to the source address.
# TEST: empty_machines 1
each_address_of_a_name_is_tried() {
	port=$CLIENT_PORT_a
	python3 -c "import socket, time
s = socket.create_server(('127.0.0.3', $port)); open('ready', 'w'); time.sleep(600)" &
	server=$!
	trap 'kill $server; $ctl leave --yes --endpoints $PWD/data >/dev/null 2>&1; wait' EXIT
	$ctl --timeout 30s init $PWD/shared --name a --no-service --data data --config conf \
		--address 127.0.0.1:$RAFT_PORT_a -o client=127.0.0.4:$port >said 2>&1
	echo v >shared/k
	eventually test -e ready
	for others in 2 '2 3'; do
		printf '127.0.0.%s members\n' $others 4 >hosts
		expect_output v unshare -rm sh -c "mount --bind hosts /etc/hosts &&
			$ctl --endpoints members:$port --secret conf/shared.key get k"
	done
}
