/* Tests how the mount, tallyctl, the reports and mirrors treat the definitions of copies. These are
 * stored with raw drafts, so that the tests do not depend on adopt.
 *
 * The definition of a copy is the hidden file @copies/NAME, which only adopt may change. It has the
 * copy's options, and a line such as [n2] for each member that should follow it.
 *
 * - In scripts, ctl1 runs tallyctl on node n1.
 * - assert_script_prints requires success and exactly the given output.
 * - SCRIPT_OF_THIS_TEST runs the shell function that has the test's name.
 * - mirrors_cluster starts only members, which mirrors can then follow.
 * - Each mirror becomes the next node, and the upstreams "1" mean that it follows n1.
 * - A mirror's key is made from "LABEL --only PATH", and limits it to that path.
 * - mirror_sync waits until a mirror has every write. */
#include "store/tables/draft.h"
#include "store/client/client.h"
#include "tests/lib/mirrors.h"
#include "tests/lib/shell_tests.h"

#include <string.h>
#include <sys/stat.h>

enum { N1, N2, N3 }; /* Node indexes. */

/* Sends a request that must succeed, and returns the revision of its response. */
static uint64_t call(struct client *client, const struct rpc_request *r)
{
	struct client_call c = {.endpoint = CLIENT_ANY};

	assert_int_equal(client_call(client, &c, r), 0);
	assert_int_equal(c.response.error, 0);
	const uint64_t revision = c.response.revision;
	client_call_done(&c);
	return revision;
}

/* Sends one step of the draft of @copies whose id is `lease`. */
static void send_step(struct client *client, uint64_t lease, struct draft_step step)
{
	struct writer value = {0};

	step.path = span_of_string("@copies");
	draft_step_encode(&value, &step);
	call(client, &(struct rpc_request){.type = REQUEST_DRAFT,
					   .lease_id = lease,
					   .step = span_of_writer(&value)});
	writer_free(&value);
}

static void add_entry(struct writer *entries, const char *key, uint32_t mode, const char *text)
{
	tree_entry_encode(entries, &(struct tree_entry){.key = span_of_string(key),
							.mode = mode,
							.source = TREE_INLINE,
							.size = strlen(text),
							.data = span_of_string(text),
							.owner = span_of_string("root:root")});
}

/* Replaces all definitions. `files` has keys and texts in sorted pairs, and ends with NULL. */
static void define(const struct cluster *c, const char *const *files)
{
	const struct client_config config = {.endpoints = c->nodes[N1].data,
					     .timeout_ns = CLUSTER_WAIT_MS * INT64_C(1000000),
					     .signs = true};
	struct client *client;
	struct writer entries = {0};
	uint32_t count = 1;

	assert_int_equal(client_open(&config, &client, NULL), 0);
	add_entry(&entries, "@copies", S_IFDIR | 0700, "");
	for (; *files; files += 2, count++)
		add_entry(&entries, files[0], S_IFREG | 0600, files[1]);
	const uint64_t now = call(client, &(struct rpc_request){.type = REQUEST_REVISION});
	send_step(client, now,
		  (struct draft_step){.verb = DRAFT_PUBLISH, .count = count, .revision = now});
	send_step(client, now,
		  (struct draft_step){.verb = DRAFT_ENTRIES, .data = span_of_writer(&entries)});
	send_step(client, now, (struct draft_step){.verb = DRAFT_COMMIT_IF_UNCHANGED});
	writer_free(&entries);
	client_close(client);
}
#define DEFINE(c, ...) define(c, (const char *[]){__VA_ARGS__, NULL})

/* Revision 2 is a file. The next two revisions change only a definition. */
static struct cluster *cluster_with_a_definition(void)
{
	struct cluster *c = mirrors_cluster(/*members=*/1, /*options=*/"");

	assert_script_prints(c, "ctl1 put app/conf v1", "revision 2\n");
	DEFINE(c, "@copies/app", "name = app\ntest = OLD SECRET\n");
	DEFINE(c, "@copies/app", "name = app\ntest = SECRET\n");
	return c;
}

/* The definition lists n2, which has no such copy, and "gone", which is no member and does not
 * count. Without n2's line, the cluster is healthy. */
static void a_listed_member_without_the_copy_is_missing(void **state)
{
	struct cluster *c = mirrors_cluster(/*members=*/2, /*options=*/"");

	(void)state;
	DEFINE(c, "@copies/app", "path = /srv/app\nname = app\n[n2]\npath = /opt/app\n[gone]\n");
	SCRIPT_OF_THIS_TEST(c);
	DEFINE(c, "@copies/app", "path = /srv/app\nname = app\n[gone]\n");
	assert_script_prints(c, "eventually is_healthy", "");
}

/* n2 mirrors web and later, n3 (below n2) mirrors web/b, and n4 everything. The definition of web2,
 * marked SECRET, may reach only n4. */
static void a_limited_mirror_gets_only_its_own_definitions(void **state)
{
	struct cluster *c = mirrors_cluster(/*members=*/1, /*options=*/"");

	(void)state;
	DEFINE(c, "@copies/web-a", "name = web/a\n", "@copies/web2", "name = web2\n#SECRET\n");
	mirror_up(c, mirror_key_file(c, N1, "site --only web --only later"), /*upstreams=*/"1",
		  DEFAULT_OPTIONS);
	DEFINE(c, "@copies/later", "name = later\n", "@copies/web-a", "name = web/a\n",
	       "@copies/web2", "name = web2\n#NEW SECRET\n");
	mirror_sync(c, N2);
	/* The parent's key lacks the definition of web/b, which must not keep it from working. */
	mirror_sync(c, mirror_up(c, mirror_key_file(c, N2, "site/b --only web/b"),
				 /*upstreams=*/"2", DEFAULT_OPTIONS));
	mirror_sync(
		c, mirror_up(c, mirror_key_file(c, N1, "all"), /*upstreams=*/"1", DEFAULT_OPTIONS));
	SCRIPT_OF_THIS_TEST(c);
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, cluster_teardown)
	const struct CMUnitTest tests[] = {
		STORY(a_listed_member_without_the_copy_is_missing),
		STORY(a_limited_mirror_gets_only_its_own_definitions),
	};
	shell_setup_add((struct shell_setup){.name = "cluster_with_a_definition",
					     .start_fixed = cluster_with_a_definition});
	return RUN_SHELL_AND_C_TESTS(tests);
}
