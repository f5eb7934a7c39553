#!/bin/sh
# keepalived can't run a program of uutils as a track script, although a shell can.
#
# Expected: a script that succeeds on the command line succeeds in keepalived.
#
# Seen: the programs of uutils are links to one binary, which chooses by its name what to do.
# keepalived resolves the link, and the same script then fails. Through a shell, it succeeds.
#
# Why it matters: where uutils provides /usr/bin/test or /usr/bin/true, such a health check puts the
# instance into the FAULT state. The scenario for keepalived therefore uses pgrep.
#
# Version: keepalived 1:2.3.4-1+b2 and rust-coreutils 0.12.0-1 (Debian sid).
#
# Needs root and mmdebstrap. Fails if the output differs from that at the end of this file.
set -eu
tmp=$(mktemp -d)
trap 'rm -rf --one-file-system "$tmp"' EXIT
trap 'exit 1' HUP INT TERM
"$(dirname "$0")/../tests/system/bootstrap.sh" sid "$tmp/tree" keepalived=1:2.3.4-1+b2 \
	rust-coreutils=0.12.0-1 iproute2 mount
cd "$tmp"

true=/usr/lib/cargo/bin/coreutils/true
for script in "$true" "/usr/bin/dash -c $true"; do
	cat >tree/etc/keepalived/keepalived.conf <<-END
		vrrp_script alive {
			script "$script"
		}
		vrrp_instance site {
			interface eth0
			virtual_router_id 5
			track_script {
				alive
			}
			virtual_ipaddress {
				10.0.0.100
			}
		}
	END
	unshare --net --pid --fork --mount chroot tree sh -c 'mount -t proc proc /proc
		ip link add eth0 up type veth; ip address add 10.0.0.1/24 dev eth0
		timeout 5 /usr/sbin/keepalived --dont-fork --log-console' 2>&1 |
		grep -o 'VRRP_Script.*'
done >seen
cat seen
diff - seen <<'END'
VRRP_Script(alive) failed (exited with status 1)
VRRP_Script(alive) succeeded
END
