#!/bin/sh
# postmap -q opens a lookup table only when a key reaches it.
#
# Expected: postmap opens all tables on its command line first, and reports one that is missing or
# has a duplicate key.
#
# Seen: without a key on standard input, it opens no table, and prints nothing. With several tables,
# it never opens those after the first that has the key, and succeeds although one is missing. A
# missing table and a missing key also have the same exit status.
#
# Why it matters: a check of new tables must query a key that none of them has, and must look at the
# output instead of the exit status, because an empty input is silent for any table.
#
# Version: postfix 3.7.11-0+deb12u1 (Debian 12). The output is at the end of this file.
#
# Needs apt-get with Debian 12's sources, and the libraries of Postfix, such as libdb5.3. Fails if
# the output differs.
set -eu
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
trap 'exit 1' HUP INT TERM
cd "$tmp"
apt-get -qq -o APT::Sandbox::User=root download postfix=3.7.11-0+deb12u1
dpkg -x postfix_*.deb postfix
export LD_LIBRARY_PATH="$tmp/postfix/usr/lib/postfix"

# Postfix wants accounts of its own, but any that exist will do for a query.
printf '%s\n' compatibility_level=3.6 mail_owner=daemon setgid_group=staff \
	myhostname=mail.example.com shlib_directory=no >main.cf
printf 'info root\n' >good
printf 'info root\ninfo admin\n' >twice
# Postfix waits for files that have only just been written.
touch -d 2020-01-01 main.cf good twice

query() {
	status=0
	said=$(postfix/usr/sbin/postmap -c . -q "$@" 2>&1 </dev/null) || status=$?
	echo "$*: $status${said:+ $said}"
}
{
	query - texthash:twice
	query other texthash:twice
	query - texthash:missing
	query other texthash:missing
	query other texthash:good
	query info texthash:good texthash:missing
} >seen
cat seen
diff - seen <<'END'
- texthash:twice: 1
other texthash:twice: 1 postmap: warning: twice, line 2: duplicate entry: "info"
- texthash:missing: 1
other texthash:missing: 1 postmap: fatal: open database missing: No such file or directory
other texthash:good: 1
info texthash:good texthash:missing: 0 root
END
