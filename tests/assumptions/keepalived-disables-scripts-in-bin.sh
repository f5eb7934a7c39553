#!/bin/sh
# keepalived 2.3.3 disables a track script whose path begins with /bin, if that is a symbolic link.
#
# Expected: /bin/true and /usr/bin/true are the same file on Debian, so both work as a script.
#
# Seen: keepalived logs "Wrong file type found in script path" for /bin/true, and runs without the
# script. The configuration test of 2.2.7 (Debian 12) accepts both paths.
#
# Why it matters: a health check such as "/bin/pidof nginx" stops working with an upgrade. The
# recipe for keepalived therefore does not count this message among the harmless warnings.
#
# Version: keepalived 1:2.3.3-1 (Debian 13). The output is at the end of this file.
#
# Needs root and mmdebstrap. Fails if the output differs.
set -eu
tmp=$(mktemp -d)
trap 'rm -rf --one-file-system "$tmp"' EXIT
trap 'exit 1' HUP INT TERM
"$(dirname "$0")/../tests/system/bootstrap.sh" trixie "$tmp/tree" keepalived iproute2 mount
cd "$tmp"

for script in /usr/bin/true /bin/true; do
	cat >tree/etc/keepalived/keepalived.conf <<-END
		global_defs {
			enable_script_security
			script_user root
		}
		vrrp_script alive {
			script $script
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
	echo "$script:"
	unshare --net --pid --fork --mount chroot tree sh -c 'mount -t proc proc /proc
		ip link add eth0 up type veth; ip address add 10.0.0.1/24 dev eth0
		timeout 5 /usr/sbin/keepalived --dont-fork --log-console' 2>&1 |
		grep -i script | cut -d: -f4-
done >seen
cat seen
diff - seen <<'END'
/usr/bin/true:
 VRRP_Script(alive) succeeded
/bin/true:
 Wrong file type found in script path '/bin/true'.
 Disabling track script alive due to insecure
END
