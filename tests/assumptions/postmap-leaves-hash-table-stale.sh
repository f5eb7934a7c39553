#!/bin/sh
# With Debian's Postfix 3.11, `postmap FILE` no longer rebuilds the table hash:FILE.
#
# Expected: the command that has rebuilt FILE.db for decades still does, or reports that it doesn't.
#
# Seen: it succeeds and writes FILE.cdb, because default_database_type has changed. A lookup in
# hash:FILE, as an older main.cf names it, still returns the old value.
#
# Why it matters: a script that runs plain postmap after an edit stops having any effect. The recipe
# for Postfix therefore takes the type of each table from main.cf.
#
# Version: postfix 3.11.7-1 (Debian sid).
#
# Needs root and mmdebstrap. Fails if the output differs from that at the end of this file.
set -eu
tmp=$(mktemp -d)
trap 'rm -rf --one-file-system "$tmp"' EXIT
trap 'exit 1' HUP INT TERM
"$(dirname "$0")/../tests/system/bootstrap.sh" sid "$tmp/tree" postfix=3.11.7-1
cd "$tmp"

chroot tree sh -ec 'cd /srv
	postconf myhostname=mail.example.com
	echo "default: $(postconf -h default_database_type)"
	echo "info old" >virtual; postmap hash:virtual
	echo "info new" >virtual; postmap virtual
	echo virtual*
	echo "hash: $(postmap -q info hash:virtual 2>/dev/null)"' >seen
cat seen
diff - seen <<'END'
default: cdb
virtual virtual.cdb virtual.db
hash: old
END
