# shellcheck shell=sh
# The scripts of test_mirror_keys.c. See tests/lib/script.h.

create_hidden_and_shown_files() {
	cd $m1
	yes HIDDEN | head -c 70000 >db/HIDDEN
	for file in tls/HIDDEN web-HIDDEN tls/web.HIDDEN; do echo HIDDEN >$file; done
	echo SHOWN >web/f
	setfattr -n user.a -v HIDDEN tls
	# The hidden content of this file is overwritten or truncated before it moves into web.
	cp db/HIDDEN db/cut
	echo SHOWN >db/short
	yes SHOWN | head -c 6000 | dd of=db/cut conv=notrunc status=none
	truncate -s 6000 db/cut
	mv db/cut web/
	mv db/HIDDEN tls/HIDDEN2
}

assert_only_a_certificate_is_accepted() {
	url=https://127.0.0.1:$1/health key=$(cat $2)
	health() { curl -s --noproxy '*' --cacert ca.crt "$@" $url || echo refused; }
	expect_output refused health -H "Authorization: $key"
	expect_output refused health -u "$key"
	expect_output '{"health":"true"}' health --cert client.crt --key client.key
}
