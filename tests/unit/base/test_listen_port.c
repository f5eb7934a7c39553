/* Tests where a port listens while its address is missing. tests/system/late_addresses.py has
 * addresses that really arrive.
 *
 * MISSING is a documentation address that no machine has. A port that demands the cluster's key
 * `may_widen`: it listens on all addresses until its own appears. */
#include "base/listen_port.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#define MISSING "203.0.113.77:7701"
#define PRESENT "127.0.0.1:7701"

struct owner {
	int binds;
	int error;
};

static int count_bind(void *ctx, const char *numeric, enum port_state state)
{
	struct owner *o = ctx;
	(void)numeric, (void)state;
	o->binds++;
	return o->error;
}

static void port_without_a_key_waits_for_its_address(void **state)
{
	struct owner o = {0};
	struct listen_port p = {.kind = PORT_ETCD, .bind = count_bind, .ctx = &o};
	(void)state;
	assert_int_equal(listen_port_open(&p, MISSING), 0);
	listen_port_tick(&p, p.due_ns);
	assert_int_equal(p.state, PORT_WAITING);
	assert_int_equal(o.binds, 0);
}

/* The three binds are the wildcard, the failure and the retry. The last tick has nothing more to
 * do. */
static void failed_rebind_from_wildcard_to_configured_address_is_retried(void **state)
{
	struct owner o = {0};
	struct listen_port p = {.may_widen = true, .bind = count_bind, .ctx = &o};
	(void)state;
	assert_int_equal(listen_port_open(&p, MISSING), 0);
	assert_int_equal(p.state, PORT_WIDE_MISSING);
	listen_port_move(&p, PRESENT);
	o.error = -EMFILE;
	listen_port_tick(&p, p.due_ns);
	assert_int_equal(p.state, PORT_WAITING);
	o.error = 0;
	listen_port_tick(&p, p.due_ns);
	assert_int_equal(p.state, PORT_AS_CONFIGURED);
	listen_port_tick(&p, INT64_MAX / 2);
	assert_int_equal(o.binds, 3);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(port_without_a_key_waits_for_its_address),
		cmocka_unit_test(failed_rebind_from_wildcard_to_configured_address_is_retried),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
