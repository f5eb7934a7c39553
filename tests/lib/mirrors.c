/* Starts mirrors for tests, and waits for them. */
#include "tests/lib/mirrors.h"

#include "tests/lib/files.h"
#include "tests/lib/run.h"
#include "tests/lib/script.h"

#include <stdio.h>
#include <string.h>

struct cluster *mirrors_cluster(int members, const char *options)
{
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(members, options);
	cluster_secret(c);
	for (int i = 0; i < members; i++)
		c->nodes[i].client_port = free_port();
	cluster_start(c);
	return c;
}

const char *mirror_key_file(const struct cluster *c, int i, const char *arguments)
{
	static int serial;
	const char *file = path("%s/key%d", c->dir, ++serial);
	struct run_result r;

	script_run(c, &r, formatted("umask 077; ctl%d mirror key %s >%s", i + 1, arguments, file));
	if (r.status != 0)
		cluster_fail("mirror key %s: %s", arguments, r.err);
	run_result_free(&r);
	return file;
}

void mirror_configure(struct cluster *c, int i, const char *key_file, const char *upstreams,
		      const char *options)
{
	const char *list = "";

	for (const char *number = upstreams; *number; number++) {
		const struct cluster_node *n = &c->nodes[*number - '1'];
		list = formatted("%s%s%s:%d", list, list[0] ? "/" : "", n->host, n->client_port);
	}
	snprintf(c->nodes[i].options, sizeof(c->nodes[i].options), "mirror=%s,secret=%s,%s", list,
		 key_file, options ? options : "");
}

int mirror_add(struct cluster *c, const char *key_file, const char *upstreams, const char *options)
{
	const int i = cluster_add_node(c);

	c->nodes[i].mirror = true;
	c->nodes[i].client_port = free_port();
	mirror_configure(c, i, key_file, upstreams, options);
	return i;
}

int mirror_up(struct cluster *c, const char *key_file, const char *upstreams, const char *options)
{
	const int i = mirror_add(c, key_file, upstreams, options);

	node_start(c, i);
	return i;
}

struct awaited {
	const struct cluster *c;
	int i;
	const char *field;
	const char *words;
	char seen[512];
};

/* A healthy node passes a read barrier before it answers. */
static bool is_healthy(void *ctx)
{
	struct awaited *a = ctx;
	struct run_result r;

	tallyctl(a->c, a->i, &r, "status", "--health", NULL);
	const bool healthy = r.status == 0;
	snprintf(a->seen, sizeof(a->seen), "%s%s", r.out, r.err);
	run_result_free(&r);
	return healthy;
}

void mirror_sync(const struct cluster *c, int i)
{
	struct awaited a = {.c = c, .i = i};

	if (!wait_until(is_healthy, &a, CLUSTER_WAIT_MS))
		cluster_fail("%s does not follow: %s", c->nodes[i].name, a.seen);
}

static bool field_has_words(void *ctx)
{
	struct awaited *a = ctx;

	return node_status_field(a->c, a->i, a->field, a->seen, sizeof(a->seen)) &&
	       strstr(a->seen, a->words);
}

void mirror_await_status(const struct cluster *c, int i, const char *field, const char *words)
{
	struct awaited a = {.c = c, .i = i, .field = field, .words = words};

	if (!wait_until(field_has_words, &a, CLUSTER_WAIT_MS))
		cluster_fail("%s of %s lacks '%s': %s", field, c->nodes[i].name, words, a.seen);
}
