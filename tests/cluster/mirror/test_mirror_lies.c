/* Puts a lying upstream in the place of a member. The mirror must name each lie in `health`, and
 * keep serving what it has.
 *
 * - In scripts, $m1 is the mount of node n1. Likewise for n2 and so on.
 * - assert_script_prints requires success and exactly the given output.
 * - mirrors_cluster starts only members, which mirrors can then follow.
 * - Each mirror becomes the next node, and the upstreams "1" mean that it follows n1.
 * - A mirror's key is made from "LABEL --only PATH", and limits it to that path.
 * - mirror_sync waits until a mirror has every write. */
#include "base/error.h"
#include "store/endpoint/listener.h"
#include "ext/mirror/feed/item.h"
#include "ext/mirror/feed/keyring.h"
#include "ext/mirror/feed/message.h"
#include "tests/lib/files.h"
#include "tests/lib/mirrors.h"
#include "tests/lib/script.h"

#include <string.h>
#include <sys/stat.h>

enum { N1 }; /* Node indexes. */

enum lie {
	NO_LIE,
	NEWER_FORMAT,
	OLDER_FORMAT,
	FORGED_TAG,
	OTHER_BIRTH,
	BROKEN_LABELS,
	UNKNOWN_ITEM,
	KEY_OUTSIDE,
	KEY_WITH_DOTS,
	FILE_ABOVE,
	REPEATED_KEY,
	BLOCK_BEYOND_FILE,
	OLDER_REVISION,
	OLDER_POSITION,
	MORE_WITHOUT_PROGRESS,
	CURSOR_WITHOUT_ITEMS,
	JUMP_BACK,
	/* This lie must come last, because afterwards the mirror sends only requests for a jump. */
	JUMP_OUTSIDE,
	LIES
};

/* The words of `health` for each lie. All other lies give "sends invalid answers". */
static const char *const complaints[LIES] = {[NEWER_FORMAT] = "has a newer version",
					     [OLDER_FORMAT] = "has another version",
					     [OTHER_BIRTH] = "belongs to another cluster",
					     [JUMP_BACK] = "is behind this mirror"};

static struct {
	struct cluster *c;
	struct keyring *keyring;
	struct listener listener;
	enum lie lie;
	const char *awaited;
	char health[512];
} fake = {.listener.socket = -1};

static void add_file(struct writer *items, const char *key, uint64_t revision)
{
	const struct record file = {.key = {key, strlen(key)},
				    .ino = 1000,
				    .mode = S_IFREG | 0644,
				    .nlink = 1,
				    .stored.main = revision,
				    .size = 4,
				    .data = {"lie\n", 4}};

	item_encode(items, &(struct item){.type = ITEM_RECORD, .record = file});
}

/* Adds a revision that begins with a valid change, which the mirror must not apply either. */
static void add_change(struct writer *items, uint64_t revision)
{
	static const char *const keys[LIES] = {[KEY_OUTSIDE] = "db",
					       [KEY_WITH_DOTS] = "a/web/../db",
					       [FILE_ABOVE] = "a",
					       [REPEATED_KEY] = "a/web/f"};

	item_encode(items, &(struct item){.type = ITEM_REVISION, .revision = revision});
	add_file(items, "a/web/f", revision);
	if (keys[fake.lie])
		add_file(items, keys[fake.lie], revision);
	if (fake.lie == UNKNOWN_ITEM)
		writer_u8(items, 99);
	if (fake.lie == BLOCK_BEYOND_FILE)
		item_encode(items, &(struct item){.type = ITEM_BLOCK, .block = 7});
}

/* Changes a truthful answer without items so that it tells the lie under test. */
static void lie_about_changes(struct feed_answer *a, struct writer *items)
{
	switch (fake.lie) {
	case NO_LIE:
		break;
	case OLDER_FORMAT:
		a->status = FEED_OTHER_FORMAT;
		break;
	case OLDER_REVISION:
		add_change(items, a->position.revision);
		break;
	case OLDER_POSITION:
		a->position.revision--;
		break;
	case CURSOR_WITHOUT_ITEMS:
		a->cursor.rev.main = a->position.revision + 1;
		break;
	case MORE_WITHOUT_PROGRESS:
		a->more = true;
		break;
	case JUMP_BACK:
	case JUMP_OUTSIDE:
		a->status = FEED_COMPACTED;
		break;
	default:
		a->position.birth += fake.lie == OTHER_BIRTH;
		a->labels = (struct span){"x", fake.lie == BROKEN_LABELS};
		add_change(items, ++a->position.revision);
	}
}

/* Fills in a snapshot that is older than the mirror's state, or that has a file outside its
 * paths. */
static void lie_about_jump(struct feed_answer *a, struct writer *items)
{
	struct item root = {.type = ITEM_RECORD,
			    .record = {.ino = MVCC_ROOT_INO, .mode = S_IFDIR, .stored.main = 1}};

	a->position.revision = fake.lie == JUMP_BACK ? 1 : a->position.revision + 1;
	root.digest = item_digest_begin(&root.record);
	item_encode(items, &root);
	if (fake.lie == JUMP_OUTSIDE)
		add_file(items, "db", 1);
}

/* Decrypts the mirror's request, and replies with the current lie. NEWER_FORMAT and FORGED_TAG
 * change the encoded bytes. */
static void answer(const struct listener_route *route, uint8_t *message, size_t size)
{
	struct writer head = {0}, items = {0}, sealed = {0};
	struct feed_request r;
	struct exchange x;
	struct grant grant;
	struct span body;

	assert_int_equal(exchange_open_request(fake.keyring, message, size, &x, &grant, &body), 0);
	assert_int_equal(feed_request_decode(body, &r), 0);
	struct feed_answer a = {.position = r.position};
	if (r.type == FEED_FOLLOW)
		lie_about_changes(&a, &items);
	else if (fake.lie >= JUMP_BACK && r.cursor.rev.main == 0)
		lie_about_jump(&a, &items);
	else
		a.status = FEED_UNAVAILABLE;
	feed_answer_encode_head(&head, &a);
	head.data[0] += fake.lie == NEWER_FORMAT;
	exchange_seal_answer(&x, (struct span){head.data, head.size},
			     (struct span){items.data, items.size}, &sealed);
	sealed.data[sealed.size - 1] ^= fake.lie == FORGED_TAG;
	listener_reply(&fake.listener, route, (struct span){sealed.data, sealed.size},
		       (struct span){NULL, 0});
	writer_free(&head);
	writer_free(&items);
	writer_free(&sealed);
}

/* Answers a waiting request, unless the mirror's `health` already has the expected text. */
static bool serve(void *ctx)
{
	struct listener_route route;
	void *message;
	size_t size;

	(void)ctx;
	if (node_status_field(fake.c, 1, "health", fake.health, sizeof(fake.health)) &&
	    (fake.awaited ? strstr(fake.health, fake.awaited) != NULL : !strcmp(fake.health, "ok")))
		return true;
	if (listener_receive(&fake.listener, &route, &message, &size) == 1) {
		answer(&route, message, size);
		listener_message_free(message);
	}
	return false;
}

/* Answers the mirror's requests with this lie, until its health complains accordingly. With NO_LIE,
 * it must become "ok". */
static void serve_until_health_reflects(enum lie lie)
{
	fake.lie = lie;
	fake.awaited = lie == NO_LIE     ? NULL
		       : complaints[lie] ? complaints[lie]
					 : "sends invalid answers";
	if (!wait_until(serve, NULL, CLUSTER_WAIT_MS))
		cluster_fail("after lie %d, the health is: %s", lie, fake.health);
}

static void stop_lying(void)
{
	if (fake.listener.socket >= 0)
		listener_close(&fake.listener);
	fake.listener.socket = -1;
	keyring_free(fake.keyring);
	fake.keyring = NULL;
}

static int teardown(void **state)
{
	stop_lying();
	return cluster_teardown(state);
}

/* The mirror must be healthy before each lie, and have its file and revision unchanged after it. In
 * the end it follows the real member again. */
static void a_mirror_reports_and_ignores_each_invalid_answer_of_its_upstream(void **state)
{
	struct cluster *c = fake.c = mirrors_cluster(/*members=*/1, /*options=*/"");
	struct error why;

	(void)state;
	assert_script_prints(c, "mkdir -p $m1/a/web; echo true >$m1/a/web/f", "");
	const char *key = mirror_key_file(c, N1, "web --only a/web");
	const int mirror = mirror_up(c, key, /*upstreams=*/"1", DEFAULT_OPTIONS);
	const uint64_t revision = node_status_number(c, mirror, "revision");
	node_terminate(c, N1);
	mirror_await_status(c, mirror, "health", "not following");
	/* The test takes over the port of the stopped member. */
	assert_int_equal(keyring_load(key, &fake.keyring, &why), 0);
	assert_int_equal(listener_open(path("tcp://127.0.0.1:%d", c->nodes[N1].client_port),
				       FEED_ANSWER_BYTES_MAX, &fake.listener),
			 0);
	for (enum lie lie = NO_LIE + 1; lie < LIES; lie++) {
		serve_until_health_reflects(NO_LIE);
		serve_until_health_reflects(lie);
		assert_true(file_is(path("%s/a/web/f", c->nodes[mirror].mount), "true\n"));
		assert_int_equal(node_status_number(c, mirror, "revision"), revision);
	}
	stop_lying();
	node_start(c, N1);
	assert_script_prints(c, "echo again >$m1/a/web/f", "");
	mirror_sync(c, mirror);
	assert_script_prints(c, "cat $m2/a/web/f; ls $m2", "again\na\n");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(
			a_mirror_reports_and_ignores_each_invalid_answer_of_its_upstream, teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
