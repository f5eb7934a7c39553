/* The server of etcd's API, as etcdctl and hostile clients see it.
 * ETCD_CHECK_PERF=1 adds `etcdctl check perf`, which takes a minute. */
#include "tests/lib/faults.h"
#include "tests/lib/files.h"
#include "tests/lib/script.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Gives each node a port. The scripts find its endpoint as $e1, $e2 and so on. */
static void serve(struct cluster *c, bool tls)
{
	char name[16], url[64];

	for (int i = 0; i < c->count; i++) {
		int port = free_port();
		snprintf(c->nodes[i].options, sizeof(c->nodes[i].options),
			 "etcd=127.0.0.1:%d,etcd_root=keys,etcd_tls=%s", port,
			 tls ? c->dir : "off");
		snprintf(name, sizeof(name), "e%d", i + 1);
		snprintf(url, sizeof(url), "%s://127.0.0.1:%d", tls ? "https" : "http", port);
		setenv(name, url, 1);
	}
	cluster_start(c);
	script_says(c, "mkdir $m1/keys", "");
}

static struct cluster *certified_cluster(int count)
{
	cluster_require();
	struct cluster *c = cluster_new(count, "");
	script_says(c, "sh $tests/certificates.sh", "");
	serve(c, true);
	return c;
}

static void etcdctl_works_over_tls_with_one_endpoint_dead(void **state)
{
	(void)state;
	struct cluster *c = certified_cluster(3);

	script_says(c, ". $tests/etcdctl.sh; members", "");
	node_kill(c, 2);
	script_says(c, ". $tests/etcdctl.sh; commands", "");
	script_says(c, "ctl1 log keys/name | grep -q patroni", "");
}

static void only_certificates_of_the_ca_get_in(void **state)
{
	(void)state;
	struct cluster *c = certified_cluster(1);

	script_says(c,
		    "mkdir other; (cd other; sh $tests/certificates.sh)\n"
		    "ask() { curl -s --cacert ca.crt \"$@\" $e1/health || echo refused; }\n"
		    "ask; ask --tls-max 1.2; ask --cert server.crt --key server.key\n"
		    "ask --cert other/client.crt --key other/client.key\n"
		    "ask --cert client.crt --key client.key --tls-max 1.2",
		    "refused\nrefused\nrefused\nrefused\n{\"health\":\"true\"}");
	script_says(c, "python3 $tests/hostile.py strangers $e1", "");
}

/* Returns a node on which clients need no certificate. */
static struct cluster *optional_cluster(const char *script)
{
	cluster_require();
	struct cluster *c = cluster_new(1, "etcd_client_certs=optional");
	script_says(c, path("sh $tests/certificates.sh; %s", script), "");
	serve(c, true);
	return c;
}

static void an_optional_certificate_must_verify_and_gives_its_last_name(void **state)
{
	(void)state;
	struct cluster *c = optional_cluster("mkdir other; (cd other; sh $tests/certificates.sh)");

	script_says(
		c,
		"put() { curl -sfo /dev/null --cacert ca.crt -d '{\"key\":\"YQ==\"}' \"$@\" \\\n"
		"  $e1/v3/kv/put && echo in || echo refused; }\n"
		"for v in 1.2 1.3; do put --tls-max $v\n"
		"  for who in client server other/client; do\n"
		"    put --tls-max $v --cert $who.crt --key $who.key; done; done | xargs\n"
		"openssl req -x509 -noenc -newkey ec -pkeyopt ec_paramgen_curve:P-256 \\\n"
		"  -CA ca.crt -CAkey ca.key -subj /CN=first/CN=b,c -keyout two.key \\\n"
		"  -out two.crt 2>openssl.out\n"
		"put --cert two.crt --key two.key; ctl1 log keys/a | grep -c ' b,c'",
		"in in refused refused in in refused refused\nin\n1\n");
}

static void optional_certificates_need_no_ca(void **state)
{
	(void)state;
	struct cluster *c = optional_cluster("mv ca.crt trusted.crt");

	script_says(c,
		    "ctl() { etcdctl --endpoints $e1 --cacert trusted.crt \"$@\"; }\n"
		    "ctl put a 1; ctl --cert client.crt --key client.key put a 2\n"
		    "! ctl1 log keys/a | grep patroni",
		    "OK\nOK\n");
}

static void renewed_certificates_are_used_and_their_end_is_announced(void **state)
{
	(void)state;
	struct cluster *c = certified_cluster(1);

	script_says(
		c,
		"served() { openssl s_client -connect ${e1#*//} -cert client.crt -key client.key "
		"\\\n"
		"  </dev/null 2>/dev/null | openssl x509 -noout -fingerprint; }\n"
		"ctl1 doctor | grep -c '^ok  *tls'; served >old\n"
		"openssl req -x509 -noenc -newkey ec -pkeyopt ec_paramgen_curve:P-256 -days 29 \\\n"
		"  -CA ca.crt -CAkey ca.key -subj /CN=new -keyout new.key -out new.crt "
		"2>openssl.out\n"
		"cp new.crt server.crt; served | cmp - old; grep -cm1 'is not the key of' log1\n"
		"read pid rest <$d1/lock; kill -HUP $pid; cp new.key server.key\n"
		"[ \"$(served)\" = \"$(openssl x509 -in new.crt -noout -fingerprint)\" ]\n"
		"ctl1 doctor | grep -c '^warning  *tls .* within 29 days'\n"
		"end=$(date +%s -d \"$(openssl x509 -in new.crt -noout -enddate | cut -d= -f2)\")\n"
		"grep -c \"^tallyfs_certificate_expiry_timestamp_seconds $end\" $m1/@metrics",
		"1\n1\n1\n1\n");
}

static void bad_input_and_floods_harm_nobody_else(void **state)
{
	(void)state;
	cluster_require();
	struct cluster *c = cluster_new(1, "");

	serve(c, false);
	script_says(c, "grep -q 'etcd_tls=off: anybody .* every file below keys' log1", "");
	script_says(c, "python3 $tests/hostile.py clients $e1; echo x >$m1/x", "");
	script_says(c, "grep -q 'take too much memory' log1", "");
	script_says(c, "grep -q 'requests_total{type=\"etcd_put\"} [1-9]' $m1/@metrics", "");
}

static void the_json_gateway_speaks_http_1(void **state)
{
	(void)state;
	cluster_require();
	struct cluster *c = cluster_new(1, "");

	serve(c, false);
	script_says(c, "python3 $tests/hostile.py http1 $e1", "");
}

static void waiters_keep_nobody_out_and_refusals_name_the_way(void **state)
{
	(void)state;
	cluster_require();
	struct cluster *c = cluster_new(1, "");

	serve(c, false);
	script_says(c, "python3 $tests/hostile.py waiters $e1", "");
	script_says(c, "etcdctl --endpoints $e1 --user app:word put a 1 2>/dev/null", "OK\n");
	script_says(c,
		    SCRIPT_REMEDY
		    "fails etcdctl --endpoints $e1 defrag; remedy ' and ' ' free space' s/REV/2/\n"
		    "ask() { curl -s -d '' $e1/v3/maintenance/$1 >said; }\n"
		    "ask hash; remedy '; use ' '\"' | grep -c .\n"
		    "ask transfer-leadership; remedy '; use ' '\"' s/NAME/n1/ >/dev/null",
		    "compacted revision 2\n1\n");
}

static void small_requests_cost_bounded_time_and_memory(void **state)
{
	(void)state;
	cluster_require();
	struct cluster *c = cluster_new(1, "");

	serve(c, false);
	script_says(c, path("DAEMON=%d python3 $tests/hostile.py costs $e1", c->nodes[0].pid), "");
}

static void a_full_disk_refuses_puts_but_not_deletions(void **state)
{
	(void)state;
	cluster_require();
	struct cluster *c = cluster_new(1, "");
	const char *why = faults_disks(c, 256);

	if (why) {
		printf("# skip: %s\n", why);
		skip();
	}
	serve(c, false);
#define ETCDCTL "etcdctl --command-timeout 30s --dial-timeout 30s --endpoints $e1 "
	script_says(c, ETCDCTL "put a 1", "OK\n");
	fault_begin(c, FAULT_DISK_FULL, 0);
	script_says(c, ETCDCTL "put b 1 2>&1 | grep -c '^Error.*space exceeded'", "1\n");
	script_says(c, ETCDCTL "del a", "1\n");
}

static void incomplete_options_are_refused(void **state)
{
	(void)state;
	cluster_require();
	struct cluster *c = cluster_new(1, "");

#define START "${ctl%ctl}fs $d1 -o nomount,"
	script_refuses(c, START "etcd=127.0.0.1:1", 1, "needs etcd_tls=");
	script_refuses(c, START "etcd_root=a", 1, "needs etcd=");
	script_refuses(c, START "etcd=127.0.0.1:1,etcd_tls=off,etcd_root=a/..", 1, "without '..'");
	script_refuses(c, START "etcd=127.0.0.1:1,etcd_tls=.", 1, "cannot read ca.crt");
	script_refuses(c, START "etcd_client_certs=no", 1, "give required or optional");
	script_refuses(c, START "etcd=127.0.0.1:1,etcd_tls=off,etcd_client_certs=required", 1,
		       "and etcd_tls=DIR");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(etcdctl_works_over_tls_with_one_endpoint_dead,
					  cluster_teardown),
		cmocka_unit_test_teardown(only_certificates_of_the_ca_get_in, cluster_teardown),
		cmocka_unit_test_teardown(
			an_optional_certificate_must_verify_and_gives_its_last_name,
			cluster_teardown),
		cmocka_unit_test_teardown(optional_certificates_need_no_ca, cluster_teardown),
		cmocka_unit_test_teardown(renewed_certificates_are_used_and_their_end_is_announced,
					  cluster_teardown),
		cmocka_unit_test_teardown(bad_input_and_floods_harm_nobody_else, cluster_teardown),
		cmocka_unit_test_teardown(the_json_gateway_speaks_http_1, cluster_teardown),
		cmocka_unit_test_teardown(waiters_keep_nobody_out_and_refusals_name_the_way,
					  cluster_teardown),
		cmocka_unit_test_teardown(small_requests_cost_bounded_time_and_memory,
					  cluster_teardown),
		cmocka_unit_test_teardown(a_full_disk_refuses_puts_but_not_deletions,
					  cluster_teardown),
		cmocka_unit_test_teardown(incomplete_options_are_refused, cluster_teardown),
	};
	char folder[PATH_MAX];

	if (!realpath("tests/cluster/etcd", folder))
		return 1;
	setenv("tests", folder, 1);
	setenv("no_proxy", "*", 1);
	return cmocka_run_group_tests_name("etcd_server", tests, NULL, NULL);
}
