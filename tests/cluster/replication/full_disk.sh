# shellcheck shell=sh
# The shell functions of test_full_disk.c.

# A watch that requires a leader must fail on this port of etcd's API.
assert_etcd_watch_reports_no_leader() {
	curl -s --noproxy '*' -m 10 -H 'Grpc-Metadata-Hasleader: true' \
		-d '{"create_request":{"key":"YQ=="}}' 127.0.0.1:$1/v3/watch >answer || :
	expect_output 1 grep -c 'no leader' answer
}
