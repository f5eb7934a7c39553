# shellcheck shell=sh
# Tests what `tallyctl compact REV PATH` erases besides the versions under that path: earlier names,
# and messages. The local directory "site" is published as "app".
#
# - $m1 is the mount of node n1, and $d1 its data directory. Likewise for n2.
# - The line above a test gives its setup, its number of nodes, and any mount options.
# - expect_said looks for one matching line in "said", where `quietly` puts its output.
. "$OLDPWD/tests/cluster/ctl/expect.sh"

ctl() { $ctl --timeout 30s --endpoints $d1 "$@"; }
revision() { sed -n 's/^revision: //p' $m1/@status; }
erase() { quietly ctl compact now "$@" --yes; }
publish_site() { quietly ctl publish site --to /app --no-wait "$@"; }

messages() { ctl log --all 2>/dev/null | grep -o 'note-[a-z]*' | sort -u; }
has_erased_notes() { ! grep -rqsaE 'note-(leak|fix|only)' $1; }

# The first record of each revision belongs to "conf", which stays. "once" has only one version.
# TEST: cluster_up 2 allow_other,timeout=30s,writeback_idle=0
erasure_takes_the_messages_of_the_saves_that_touched_the_path() {
	mkdir site
	echo 1 | tee site/conf >site/env
	publish_site -m note-leak
	echo 2 >site/conf
	publish_site -m note-other
	echo 3 | tee site/conf >site/env
	publish_site -m note-fix
	echo 4 | tee site/conf >site/once
	publish_site -m note-only
	erase app/env
	expect_words 'note-only note-other' messages
	erase app/once
	expect_words note-other messages
	for data in $d1 $d2; do eventually has_erased_notes $data; done
	expect_words '2 4' cat $m2/app/conf@-2 $m2/app/conf
}
