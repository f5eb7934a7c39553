#!/bin/sh
# lua-cjson and mawk change whole numbers of 16 digits, although a double holds them exactly.
#
# Expected: an etcd revision below 2^53 survives "add one, and write it out", which is how a client
# resumes a watch.
#
# Seen: lua-cjson writes 14 significant digits, with an exponent. mawk prints a field unchanged,
# but gives a sum of 2^31 or more only six digits, and %d cuts it to 2^31 - 1.
#
# Why it matters: after a restore, tallyfs derives the revision from the clock. Counting
# microseconds gave 16 digits, so that clients in Lua could not watch. It now stays within 14.
#
# Version: lua-cjson 2.1.0+dfsg-2.2 and mawk 1.3.4.20200120-3.1 (Debian 12). The output is at the
# end of this file.
#
# Needs Debian 12. Fails if the output differs.
set -eu
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
trap 'exit 1' HUP INT TERM
cd "$tmp"
apt-get download -qq -o APT::Sandbox::User=root lua5.1=5.1.5-9 lua-cjson=2.1.0+dfsg-2.2 \
	mawk=1.3.4.20200120-3.1
for package in *.deb; do dpkg-deb --extract "$package" .; done
LUA_CPATH="$(echo usr/lib/*-gnu)/lua/5.1/?.so"
export LUA_CPATH

for revision in 17989000000123 1798900000012345; do
	echo "$revision + 1:"
	usr/bin/lua5.1 -e "print('cjson ' .. require('cjson').encode({$revision + 1}))"
	echo $revision | usr/bin/mawk '{ n = $1 + 1; printf "mawk %s %d %.0f\n", n, n, n }'
done >seen
cat seen
diff - seen <<'END'
17989000000123 + 1:
cjson [17989000000124]
mawk 1.7989e+13 2147483647 17989000000124
1798900000012345 + 1:
cjson [1.7989000000123e+15]
mawk 1.7989e+15 2147483647 1798900000012346
END
