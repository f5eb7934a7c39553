# shellcheck shell=sh
# The scripts of test_etcd_server.c. See tests/lib/script.h.

# issue_certificate NAME OPTION...: writes NAME.crt and NAME.key.
issue_certificate() {
	name=$1
	shift
	openssl req -x509 -noenc -newkey ec -pkeyopt ec_paramgen_curve:P-256 -CA ca.crt \
		-CAkey ca.key -keyout $name.key -out $name.crt "$@" 2>openssl.out
}

the_etcd_port_accepts_only_client_certificates_of_its_ca() {
	health() { curl -s --cacert ca.crt "$@" $e1/health || echo refused; }
	mkdir other
	(cd other; sh $tests/certificates.sh)
	expect_output refused health
	expect_output refused health --tls-max 1.2
	expect_output refused health --cert server.crt --key server.key
	expect_output refused health --cert other/client.crt --key other/client.key
	expect_output '{"health":"true"}' health --cert client.crt --key client.key --tls-max 1.2
}

an_optional_certificate_is_verified_and_its_last_cn_is_the_user() {
	put() {
		curl -sfo /dev/null --cacert ca.crt -d '{"key":"YQ=="}' "$@" $e1/v3/kv/put &&
			echo accepted || echo refused
	}
	for tls in '--tls-max 1.2' '--tls-max 1.3'; do
		expect_output accepted put $tls
		expect_output accepted put $tls --cert client.crt --key client.key
		expect_output refused put $tls --cert server.crt --key server.key
		expect_output refused put $tls --cert other/client.crt --key other/client.key
	done
	issue_certificate two -subj /CN=first/CN=b,c
	expect_output accepted put --cert two.crt --key two.key
	ctl1 log keys/a | grep -c ' b,c' | output_is 1
}

without_a_ca_optional_client_certificates_are_ignored() {
	put() { etcdctl --endpoints $e1 --cacert trusted.crt put "$@"; }
	expect_output OK put a 1
	expect_output OK put a 2 --cert client.crt --key client.key
	# The name in the unverified certificate is not logged as the author.
	ctl1 log keys/a | grep -c patroni | output_is 0
}

a_renewed_certificate_is_loaded_and_doctor_warns_of_its_expiry() {
	served_fingerprint() {
		openssl s_client -connect ${e1#*//} -cert client.crt -key client.key \
			</dev/null 2>/dev/null | openssl x509 -noout -fingerprint
	}
	ctl1 doctor | grep -c '^ok  *tls' | output_is 1
	old=$(served_fingerprint)
	issue_certificate new -days 29 -subj /CN=new

	# The old certificate stays in use until the key matches.
	cp new.crt server.crt
	expect_output "$old" served_fingerprint
	grep -q 'is not the key of' log1
	kill -HUP $(cut -d' ' -f1 $d1/lock)
	cp new.key server.key
	expect_output "$(openssl x509 -in new.crt -noout -fingerprint)" served_fingerprint

	ctl1 doctor | grep -c '^warning  *tls .* within 29 days' | output_is 1
	expiry=$(date +%s -d "$(openssl x509 -in new.crt -noout -enddate | cut -d= -f2)")
	expect_output 1 grep -c "^tallyfs_certificate_expiry_timestamp_seconds $expiry" $m1/@metrics
}

assert_suggested_tallyctl_commands_work() {
	fails etcdctl --endpoints $e1 defrag
	expect_output 'compacted revision 2' remedy ' and ' ' free space' s/REV/2/
	curl -s -d '' $e1/v3/maintenance/hash >said
	remedy '; use ' '"' | grep -c . | output_is 1
	curl -s -d '' $e1/v3/maintenance/transfer-leadership >said
	remedy '; use ' '"' s/NAME/n1/ >/dev/null
}

# Waits until every node has 300 more keys.
await_more_keys() {
	wanted=$(($(ls $m1/keys | wc -l) + 300))
	has_enough() { [ $(ls $1/keys | wc -l) -ge $wanted ]; }
	for mount in $m1 $m2 $m3; do eventually has_enough $mount; done
}

certificates_without_digital_signature_work() {
	for name in server client; do
		openssl req -x509 -noenc -newkey rsa:2048 -CA ca.crt -CAkey ca.key -subj /CN=$name \
			-keyout $name.key -out $name.crt -addext subjectAltName=IP:127.0.0.1 \
			-addext basicConstraints=CA:FALSE \
			-addext keyUsage=keyEncipherment,dataEncipherment 2>openssl.out
	done
	set -- --cacert ca.crt --cert client.crt --key client.key
	expect_output OK etcdctl --endpoints $e1 "$@" put a 1
	for version in 1.2 1.3; do
		expect_output '{"health":"true"}' curl -sS "$@" --tls-max $version $e1/health
	done
	grep -q 'etcd_tls=.*: reloaded' log1
}
