/* The server of etcd's API, as etcdctl and hostile clients see it.
 * ETCD_CHECK_PERF=1 adds `etcdctl check perf`, which takes a minute.
 *
 * $tests is this folder, whose scripts and hostile.py have most steps. The keys are the files below
 * the directory "keys". certificates.sh makes a client certificate for the name patroni.
 *
 * - In scripts, $m1 is the mount of node n1, $d1 its data directory, and ctl1 runs tallyctl on it.
 * - assert_script_prints requires success and exactly the given output.
 * - $ctl is the path of tallyctl, and ${ctl%ctl}fs that of the daemon.
 * - SCRIPT_OF_THIS_TEST runs the shell function that has the test's name.
 * - `remedy BEFORE [AFTER]` runs the command that the message in the file "said" proposes between
 *   those patterns. */
#include "tests/lib/faults.h"
#include "tests/lib/files.h"
#include "tests/lib/script.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { N1, N2, N3 }; /* Node indexes. */

enum transport { PLAIN_HTTP, TLS };

/* Gives each node a port. The scripts find its endpoint as $e1, $e2 and so on. */
static void start_with_etcd(struct cluster *c, enum transport transport)
{
	char name[16], url[64];

	for (int i = 0; i < c->count; i++) {
		int port = free_port();
		snprintf(c->nodes[i].options, sizeof(c->nodes[i].options),
			 "etcd=127.0.0.1:%d,etcd_root=keys,etcd_tls=%s", port,
			 transport == TLS ? c->dir : "off");
		snprintf(name, sizeof(name), "e%d", i + 1);
		snprintf(url, sizeof(url), "%s://127.0.0.1:%d", transport == TLS ? "https" : "http",
			 port);
		setenv(name, url, 1);
	}
	cluster_start(c);
	assert_script_prints(c, "mkdir $m1/keys", "");
}

static struct cluster *tls_cluster(int count)
{
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(count, /*options=*/"");
	assert_script_prints(c, "sh $tests/certificates.sh", "");
	start_with_etcd(c, TLS);
	return c;
}

/* `members` checks etcdctl's view of the cluster, and `commands` its other commands. n3 is
 * etcdctl's first endpoint. */
static void etcdctl_works_over_tls_with_one_endpoint_dead(void **state)
{
	(void)state;
	struct cluster *c = tls_cluster(3);

	assert_script_prints(c, ". $tests/etcdctl.sh; members", "");
	node_kill(c, N3);
	assert_script_prints(c, ". $tests/etcdctl.sh; commands", "");
	/* The author is the name in the client's certificate. */
	assert_script_prints(c, "ctl1 log keys/name | grep -q patroni", "");
}

static void the_etcd_port_accepts_only_client_certificates_of_its_ca(void **state)
{
	(void)state;
	struct cluster *c = tls_cluster(1);

	SCRIPT_OF_THIS_TEST(c);
	assert_script_prints(c, "python3 $tests/hostile.py strangers $e1", "");
}

/* Returns a node on which clients need no certificate. `script` can change the certificates before
 * the node starts. */
static struct cluster *node_with_optional_client_certs(const char *script)
{
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(1, "etcd_client_certs=optional");
	assert_script_prints(c, formatted("sh $tests/certificates.sh; %s", script), "");
	start_with_etcd(c, TLS);
	return c;
}

static void an_optional_certificate_is_verified_and_its_last_cn_is_the_user(void **state)
{
	(void)state;
	struct cluster *c = node_with_optional_client_certs(
		"mkdir other; (cd other; sh $tests/certificates.sh)");

	SCRIPT_OF_THIS_TEST(c);
}

static void without_a_ca_optional_client_certificates_are_ignored(void **state)
{
	(void)state;
	struct cluster *c = node_with_optional_client_certs("mv ca.crt trusted.crt");

	SCRIPT_OF_THIS_TEST(c);
}

static void a_renewed_certificate_is_loaded_and_doctor_warns_of_its_expiry(void **state)
{
	(void)state;
	struct cluster *c = tls_cluster(1);

	SCRIPT_OF_THIS_TEST(c);
}

/* hostile.py attacks the port, and checks that a good client is still served. The node must warn
 * that the port is open, and log that it has shed the flood. */
static void malformed_requests_and_floods_do_not_affect_other_etcd_clients(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(1, /*options=*/"");

	start_with_etcd(c, PLAIN_HTTP);
	assert_script_prints(c, "grep -q 'etcd_tls=off: anybody .* every file below keys' log1",
			     "");
	assert_script_prints(c, "python3 $tests/hostile.py clients $e1; echo x >$m1/x", "");
	assert_script_prints(c, "grep -q 'take too much memory' log1", "");
	assert_script_prints(c, "grep -q 'requests_total{type=\"etcd_put\"} [1-9]' $m1/@metrics",
			     "");
}

static void the_json_gateway_speaks_http_1(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(1, /*options=*/"");

	start_with_etcd(c, PLAIN_HTTP);
	assert_script_prints(c, "python3 $tests/hostile.py http1 $e1", "");
}

static void one_stream_renews_many_leases_and_resumes_many_watchers(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(2, /*options=*/"");

	start_with_etcd(c, PLAIN_HTTP);
	assert_script_prints(c, "python3 $tests/streams.py renewals $e1", "");
	assert_script_prints(c, "python3 $tests/streams.py resumes $e2", "");
}

/* A client that sends a login must also work while authentication is off. */
static void lock_waiters_block_nobody_and_unsupported_calls_suggest_tallyctl(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(1, /*options=*/"");

	start_with_etcd(c, PLAIN_HTTP);
	/* More calls wait for a lock than may be in flight. The holder must still get through. */
	assert_script_prints(c, "python3 $tests/hostile.py waiters $e1", "");
	assert_script_prints(c, "etcdctl --endpoints $e1 --user app:word put a 1 2>/dev/null",
			     "OK\n");
	assert_script_prints(c, SCRIPT_REMEDY "assert_suggested_tallyctl_commands_work", "");
}

static void small_requests_cost_bounded_time_and_memory(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(1, /*options=*/"");

	start_with_etcd(c, PLAIN_HTTP);
	assert_script_prints(
		c, formatted("DAEMON=%d python3 $tests/hostile.py costs $e1", c->nodes[N1].pid),
		"");
}

static void a_full_disk_refuses_puts_but_not_deletions(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(1, /*options=*/"");
	const char *why = faults_disks(c, /*megabytes=*/256);

	if (why) {
		printf("# skip: %s\n", why);
		skip();
	}
	start_with_etcd(c, PLAIN_HTTP);
#define ETCDCTL "etcdctl --command-timeout 30s --dial-timeout 30s --endpoints $e1 "
	assert_script_prints(c, ETCDCTL "put a 1", "OK\n");
	fault_begin(c, FAULT_DISK_FULL, N1);
	assert_script_prints(c, ETCDCTL "put b 1 2>&1 | grep -c '^Error.*space exceeded'", "1\n");
	assert_script_prints(c, ETCDCTL "del a", "1\n");
}

static void incomplete_etcd_options_are_refused(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(1, /*options=*/"");

#define START "${ctl%ctl}fs $d1 -o nomount,"
	assert_script_fails(c, START "etcd=127.0.0.1:1", /*status=*/1, "needs etcd_tls=");
	assert_script_fails(c, START "etcd_root=a", /*status=*/1, "needs etcd=");
	assert_script_fails(c, START "etcd=127.0.0.1:1,etcd_tls=off,etcd_root=a/..", /*status=*/1,
			    "without '..'");
	assert_script_fails(c, START "etcd=127.0.0.1:1,etcd_tls=.", /*status=*/1,
			    "cannot read ca.crt");
	assert_script_fails(c, START "etcd_client_certs=no", /*status=*/1,
			    "give required or optional");
	assert_script_fails(c, START "etcd=127.0.0.1:1,etcd_tls=off,etcd_client_certs=required",
			    /*status=*/1, "and etcd_tls=DIR");
}

static void cancelled_watches_do_not_end_the_connection(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(1, /*options=*/"");

	start_with_etcd(c, PLAIN_HTTP);
	assert_script_prints(c, "python3 $tests/stopping.py cancels $e1", "");
}

/* The stored keys must be exactly the acknowledged ones, and no put may have failed. */
static void a_rolling_restart_leaves_no_write_with_an_unknown_outcome(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(3, "timeout=30s");

	start_with_etcd(c, PLAIN_HTTP);
	assert_script_prints(c, "python3 $tests/stopping.py writers $e1 $e2 $e3 >writers 2>&1 &",
			     "");
	for (int i = 0; i < 2 * c->count; i++) {
		assert_script_prints(c, "await_more_keys", "");
		assert_int_equal(node_terminate(c, i % c->count), 0);
		node_start(c, i % c->count);
	}
	assert_script_prints(c, "await_more_keys; touch stop; eventually test -e stored", "");
	assert_script_prints(c, "cat writers; LC_ALL=C ls $m1/keys | diff - stored", "");
}

static void certificates_without_digital_signature_work(void **state)
{
	(void)state;
	SCRIPT_OF_THIS_TEST(tls_cluster(1));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(etcdctl_works_over_tls_with_one_endpoint_dead,
					  cluster_teardown),
		cmocka_unit_test_teardown(the_etcd_port_accepts_only_client_certificates_of_its_ca,
					  cluster_teardown),
		cmocka_unit_test_teardown(
			an_optional_certificate_is_verified_and_its_last_cn_is_the_user,
			cluster_teardown),
		cmocka_unit_test_teardown(without_a_ca_optional_client_certificates_are_ignored,
					  cluster_teardown),
		cmocka_unit_test_teardown(
			a_renewed_certificate_is_loaded_and_doctor_warns_of_its_expiry,
			cluster_teardown),
		cmocka_unit_test_teardown(
			malformed_requests_and_floods_do_not_affect_other_etcd_clients,
			cluster_teardown),
		cmocka_unit_test_teardown(cancelled_watches_do_not_end_the_connection,
					  cluster_teardown),
		cmocka_unit_test_teardown(a_rolling_restart_leaves_no_write_with_an_unknown_outcome,
					  cluster_teardown),
		cmocka_unit_test_teardown(certificates_without_digital_signature_work,
					  cluster_teardown),
		cmocka_unit_test_teardown(the_json_gateway_speaks_http_1, cluster_teardown),
		cmocka_unit_test_teardown(
			lock_waiters_block_nobody_and_unsupported_calls_suggest_tallyctl,
			cluster_teardown),
		cmocka_unit_test_teardown(one_stream_renews_many_leases_and_resumes_many_watchers,
					  cluster_teardown),
		cmocka_unit_test_teardown(small_requests_cost_bounded_time_and_memory,
					  cluster_teardown),
		cmocka_unit_test_teardown(a_full_disk_refuses_puts_but_not_deletions,
					  cluster_teardown),
		cmocka_unit_test_teardown(incomplete_etcd_options_are_refused, cluster_teardown),
	};
	char folder[PATH_MAX];

	if (!realpath("tests/cluster/etcd", folder))
		return 1;
	setenv("tests", folder, 1);
	setenv("no_proxy", "*", 1);
	script_use("tests/cluster/etcd/etcd_server.sh");
	return cmocka_run_group_tests_name("etcd_server", tests, NULL, NULL);
}
