#!/bin/sh
# sshd binds its ListenAddress lines in reverse order, so adding one can remove other addresses.
#
# Expected: after "ListenAddress 0.0.0.0", a second line with one address is redundant, and sshd
# still listens on all addresses.
#
# Seen: the later line is bound first. The wildcard then fails with "Address already in use", and
# sshd runs on with the one address. `sshd -t` accepts both orders.
#
# Why it matters: that error in the log does not prove that another program holds the port, so a
# check of a reload must look at the owner of the socket.
#
# Version: OpenSSH 9.2p1 (Debian 12) and 10.0p2 (Debian 13). The output is at the end of this file.
#
# Needs root, openssh-server and iproute2. Fails if the output differs.
set -eu
[ "${1:-}" = inside ] || exec unshare --net --mount sh "$0" inside
mount -t tmpfs -o mode=755 tmpfs /run
cd /run
mkdir -m 755 sshd
ip link set lo up
ssh-keygen -q -t ed25519 -N '' -f key

listen() {
	printf 'ListenAddress %s\n' "$@" >config
	/usr/sbin/sshd -t -f config -h /run/key
	echo "$*:"
	timeout 3 /usr/sbin/sshd -D -e -f config -h /run/key 2>&1 | tr -d '\r' | grep 'port 22'
}
{
	listen 0.0.0.0 127.0.0.1
	listen 127.0.0.1 0.0.0.0
} >seen
cat seen
diff - seen <<'END'
0.0.0.0 127.0.0.1:
Server listening on 127.0.0.1 port 22.
Bind to port 22 on 0.0.0.0 failed: Address already in use.
127.0.0.1 0.0.0.0:
Server listening on 0.0.0.0 port 22.
Bind to port 22 on 127.0.0.1 failed: Address already in use.
END
