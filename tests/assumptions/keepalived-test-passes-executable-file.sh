#!/bin/sh
# `keepalived -t` exits with 0 for a configuration file that it refuses to read.
#
# Expected: the test fails if keepalived can't use the file, as it does for a misspelt keyword.
#
# Seen: if the file is executable, keepalived prints that it skips it, and the test succeeds.
#
# Why it matters: a checkout or a copy from another file system can set the x bits. A reload after
# the successful test then has an empty configuration. The recipe for keepalived therefore judges
# the messages of the test, and not its exit status.
#
# Version: keepalived 1:2.2.7-1+b2 (Debian 12). The output is at the end of this file.
#
# Needs root and Debian 12. Fails if the output differs.
set -eu
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
trap 'exit 1' HUP INT TERM
cd "$tmp"
apt-get download -qq -o APT::Sandbox::User=root keepalived=1:2.2.7-1+b2 \
	libnl-3-200 libnl-genl-3-200 libsnmp40 libsensors5 libpci3 libwrap0
for package in *.deb; do dpkg-deb --extract "$package" .; done
LD_LIBRARY_PATH=$(echo "$tmp"/lib/*-gnu "$tmp"/usr/lib/*-gnu | tr ' ' :)
export LD_LIBRARY_PATH

echo 'global_deffs' >conf
for mode in 644 755; do
	chmod $mode conf
	status=0
	usr/sbin/keepalived -t -f "$tmp/conf" 2>said || status=$?
	echo "mode $mode: status $status"
	tail -n 1 said | sed "s|$tmp/||"
done >seen
cat seen
diff - seen <<'END'
mode 644: status 5
(conf: Line 1) Unknown keyword 'global_deffs'
mode 755: status 0
Configuration file 'conf' is not a regular non-executable file - skipping
END
