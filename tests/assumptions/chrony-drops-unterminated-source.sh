#!/bin/sh
# chronyd ignores the last line of a file in sourcedir if it lacks its newline, and logs nothing.
#
# Expected: a server line means the same in a .sources file as in chrony.conf, where the last line
# needs no newline. `chronyd -p`, which checks the configuration, covers both files.
#
# Seen: the unterminated line counts in chrony.conf (127.0.0.4), but not in the .sources file
# (127.0.0.3). `chronyd -p` does not read that file at all.
#
# Why it matters: templates and printf often omit the last newline, and a file with one server then
# has no effect. The recipe for chrony therefore tests these files itself.
#
# Version: chrony 4.3-2+deb12u3 (Debian 12). The output is at the end of this file.
#
# Needs root, Debian 12 and iproute2. It does not set the clock. Fails if the output differs.
set -eu
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
trap 'exit 1' HUP INT TERM
cd "$tmp"
apt-get download -qq -o APT::Sandbox::User=root chrony=4.3-2+deb12u3
dpkg-deb --extract chrony_*.deb .

mkdir -m 700 sources run
printf 'server 127.0.0.2\nserver 127.0.0.3' >sources/a.sources
printf '%s\n' "sourcedir $tmp/sources" "pidfile $tmp/pid" "bindcmdaddress $tmp/run/socket" >conf
printf 'server 127.0.0.4' >>conf
{
	echo "checked:" $(usr/sbin/chronyd -p -f "$tmp/conf" | sed -n 's/^server //p')
	echo "in use:" $(unshare --net --pid --fork sh -c 'ip link set lo up
		usr/sbin/chronyd -x -u root -l "$PWD/log" -f "$PWD/conf"
		for _ in $(seq 100); do
			usr/bin/chronyc -h "$PWD/run/socket" -n -c sources >listed 2>&1
			grep -q 127.0.0.2 listed && break
			sleep 0.1
		done
		cut -d, -f3 listed | sort')
	echo "mentions in the log: $(grep -c 'a\.sources\|127\.0\.0\.3' log || true)"
} >seen
cat seen
diff - seen <<'END'
checked: 127.0.0.4
in use: 127.0.0.2 127.0.0.4
mentions in the log: 0
END
