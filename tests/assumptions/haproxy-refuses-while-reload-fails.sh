#!/bin/sh
# HAProxy refuses connections on its old ports while a reload tries to bind a new address.
#
# Expected: a reload that fails leaves the old worker undisturbed, and creates no new one.
#
# Seen: the old worker is told to pause all its listeners, although none of them is in the way. It
# resumes about two seconds later, when the new worker gives up. Until then, both workers exist.
#
# Why it matters: an address of another machine, which `haproxy -c` accepts, causes a short outage.
# A new worker is also no proof of a reload, so the recipe waits for the unit's status text too.
#
# Version: haproxy 3.2.26-1 (Debian sid).
#
# Needs root and mmdebstrap. Fails if the output differs from that at the end of this file.
set -eu
tmp=$(mktemp -d)
trap 'rm -rf --one-file-system "$tmp"' EXIT
trap 'exit 1' HUP INT TERM
"$(dirname "$0")/../tests/system/bootstrap.sh" sid "$tmp/tree" haproxy=3.2.26-1 \
	curl iproute2 procps mount
cd "$tmp"

cat >tree/site.cfg <<'END'
global
	maxconn 99
frontend site
	mode http
	timeout client 9s
	bind :8080
	http-request return status 200
END
cat >tree/try <<'END'
mount -t proc proc /proc; ip link set lo up
serves() { curl -s --noproxy '*' -m 5 127.0.0.1:8080; }
await() { for _ in $(seq 200); do eval "$1" && return; sleep 0.05; done; exit 1; }
haproxy -W -f /site.cfg >/log 2>&1 &
await serves
echo 'bind 192.0.2.1:81' >>/site.cfg
haproxy -c -q -f /site.cfg && echo "the test passes"
kill -USR2 $!
await '! serves'
sleep 1
serves || echo "a second later: curl exits with $?, and there are $(pgrep -cP $!) workers"
await serves
echo "then the old worker serves again"
END
unshare --net --pid --fork --mount chroot tree sh /try >seen
cat seen
diff - seen <<'END'
the test passes
a second later: curl exits with 7, and there are 2 workers
then the old worker serves again
END
