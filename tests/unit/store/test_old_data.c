/* Tests that the store, the log and the backup of every release open, and show every revision as
 * that release did. tests/fixtures/make_format.sh made the data, and describes it.
 *
 * Members that stop at different points of the log must still agree, although the old release has
 * applied a part for one and this release applies it for another. So replay must also reach the
 * running hash that the old release had. */
#include "store/command/tree.h"
#include "store/recovery/restore.h"
#include "store/snapshot/backup_file.h"
#include "store/store.h"
#include "tests/lib/files.h"
#include "tests/lib/intern.h"
#include "tests/lib/run.h"
#include "tests/unit/fixtures/apply_store.h"

#include <inttypes.h>
#include <sodium.h>

/* The fixtures grow older every day, so history is kept by count and not by age. */
#define RETAINED_REVISIONS 10000
#define DIGEST_BYTES 16
#define HANG_MS 60000

/* The folder into which the test's fixture is unpacked, and the node that runs on it. */
static char top[256];
static struct store *node;
static struct error why;

/* Runs a script in `top`, and returns its output. */
static const char *shell(const char *script)
{
	struct run_result r;
	run_shell(&r, "fixtures=$PWD/tests/fixtures && cd %s && %s", top, script);
	if (r.status != 0)
		fail_msg("%s: %s%s", script, r.out, r.err);
	const char *output = intern(r.out);
	run_result_free(&r);
	return output;
}

/* The test's state is the version of the release. */
static int unpack(void **state)
{
	const char *tmp = getenv("TMPDIR");
	snprintf(top, sizeof(top), "%s/tallyfs-old-XXXXXX", tmp ? tmp : "/tmp");
	assert_non_null(mkdtemp(top));
	shell(formatted("tar --no-same-owner -xzf $fixtures/%s/format.tar.gz", (char *)*state));
	return 0;
}

static int clean_up(void **state)
{
	(void)state;
	store_close(node);
	node = NULL;
	dir_remove(top);
	return 0;
}

static int open_node(const char *folder)
{
	const struct store_config config = {.data = path("%s/%s", top, folder),
					    .name = "n1",
					    .timeout_ns = 60 * SECOND,
					    .heartbeat_ms = 50,
					    .election_ms = 500,
					    .retain_revisions = RETAINED_REVISIONS,
					    .max_file = 64 << 20,
					    .quota = 1 << 30};
	return store_open(&config, &node, &why);
}

/* Starts the node, and returns its store once the whole log is applied. */
static struct mvcc *start(const char *folder)
{
	if (open_node(folder) < 0)
		fail_msg("%s", why.text);
	store_settle(node);
	return store_mvcc(node);
}

/* Returns what the old release reported at the end of its work. */
static struct mvcc_hash old_hash(void)
{
	struct mvcc_hash h;
	assert_int_equal(sscanf(shell("cat hash"), "%" SCNx64 " %" SCNu64 " %" SCNu64, &h.hash,
				&h.revision, &h.index),
			 3);
	return h;
}

static uint64_t hash_at(struct mvcc *m, uint64_t index)
{
	uint64_t hash;
	assert_int_equal(mvcc_hash_at(m, index, &hash), 0);
	return hash;
}

/* --- The lines of tests/fixtures/list_revisions.py. --- */

struct listing {
	struct mvcc *m;
	uint64_t revision;
	FILE *out;
};

static void print_digest(FILE *out, struct span bytes)
{
	uint8_t d[DIGEST_BYTES];
	crypto_generichash(d, sizeof(d), bytes.data, bytes.size, NULL, 0);
	fprintf(out, " %02x%02x%02x%02x", d[0], d[1], d[2], d[3]);
}

/* A mount does not list the attribute with the owner's name. */
static int print_xattr(void *out, struct span name, struct span value)
{
	if (span_is(name, TREE_OWNER))
		return 0;
	fprintf(out, " %.*s", (int)name.size, (const char *)name.data);
	print_digest(out, value);
	return 0;
}

static int print_file(void *ctx, const struct record *r)
{
	const struct listing *l = ctx;
	fprintf(l->out, "%" PRIu64 " %.*s %o %u %u %" PRId64, l->revision, (int)r->key.size,
		(const char *)r->key.data, r->mode, r->uid, r->gid, r->mtime_ns);
	if (!S_ISDIR(r->mode)) {
		char *content = malloc(r->size + 1);
		assert_int_equal(mvcc_read(l->m, r, 0, content, r->size), r->size);
		fprintf(l->out, " %u %" PRIu64, r->nlink, r->size);
		print_digest(l->out, (struct span){content, r->size});
		free(content);
	}
	assert_int_equal(xattrs_each(r->xattrs, print_xattr, l->out), 0);
	fputc('\n', l->out);
	return 0;
}

/* Returns how the revisions differ from those that the old release showed. */
static const char *diff_of_revisions(struct mvcc *m)
{
	const struct span all = {0};
	const uint64_t last = old_hash().revision;
	struct listing l = {.m = m, .out = fopen(path("%s/now", top), "we")};
	for (l.revision = 2; l.revision <= last; l.revision++)
		assert_int_equal(mvcc_range(m, all, all, l.revision, 0, print_file, &l), 0);
	assert_int_equal(fclose(l.out), 0);
	return shell("diff revisions now | head");
}

/* --- The tests. --- */

static void store_and_log_have_every_revision_and_the_same_hash(void **state)
{
	(void)state;
	struct mvcc *m = start("data");
	assert_string_equal(diff_of_revisions(m), "");
	assert_int_equal(hash_at(m, old_hash().index), old_hash().hash);
}

static void the_log_alone_has_every_revision_and_the_same_hash(void **state)
{
	(void)state;
	shell("rm -r data/store");
	struct mvcc *m = start("data");
	assert_string_equal(diff_of_revisions(m), "");
	assert_int_equal(hash_at(m, old_hash().index), old_hash().hash);
}

static void ignore_progress(uint64_t done_bytes, uint64_t total_bytes)
{
	(void)done_bytes;
	(void)total_bytes;
}

static struct mvcc *restore_and_start(const char *backup)
{
	struct backup_file *file;
	struct restored restored;
	if (backup_file_open(path("%s/%s", top, backup), &file, &why) < 0)
		fail_msg("%s", why.text);
	const int error =
		store_restore(file, path("%s/new", top), ignore_progress, &restored, &why);
	backup_file_close(file);
	assert_int_equal(error, 0);
	return start("new");
}

static void a_backup_has_every_revision(void **state)
{
	(void)state;
	assert_string_equal(diff_of_revisions(restore_and_start("backup")), "");
}

static const char *fingerprint(const char *folder)
{
	return shell(
		formatted("find %s -printf '%%p %%T@\\n' -type f -exec cksum {} + | sort", folder));
}

/* The command of the fixture `kind` has changed "file" from "old" to "new". */
static void assert_refused_until_stopped_cleanly(const char *kind, const char *release)
{
	const char *before = fingerprint(kind);
	assert_int_equal(open_node(kind), -EPROTONOSUPPORT);
	assert_non_null(strstr(why.text, formatted("start tallyfs %s ", release)));
	assert_string_equal(fingerprint(kind), before);

	struct world w = {.m = start(formatted("%s-stopped", kind))};
	assert_content(&w, "file", "new");
}

static void an_unapplied_txn_is_refused_until_its_release_has_applied_it(void **state)
{
	assert_refused_until_stopped_cleanly("txn", *state);
}

static void an_unapplied_conditional_chmod_is_refused_until_its_release_has_applied_it(void **state)
{
	assert_refused_until_stopped_cleanly("chmod", *state);
}

static bool copies_is_gone(void *m)
{
	return !key_exists(&(struct world){.m = m}, "@copies");
}

/* The fixture has the file "_copies" too. */
static void assert_copies_renamed(struct mvcc *m)
{
	struct world w = {.m = m};
	assert_true(wait_until(copies_is_gone, m, HANG_MS));
	assert_content(&w, "_copies.2/notes", "precious");
	assert_content(&w, "_copies", "taken");
}

static void a_users_copies_in_the_store_is_renamed(void **state)
{
	(void)state;
	assert_copies_renamed(start("copies-stored"));
}

static void a_users_copies_in_the_log_is_renamed(void **state)
{
	(void)state;
	assert_copies_renamed(start("copies-logged"));
}

static void a_users_copies_in_a_backup_is_renamed(void **state)
{
	(void)state;
	assert_copies_renamed(restore_and_start("copies-backup"));
}

#define OF(release, test)                                                                          \
	{                                                                                          \
#test "_" release, test, unpack, clean_up, release                                 \
	}
#define DATA_OF(release)                                                                           \
	OF(release, store_and_log_have_every_revision_and_the_same_hash),                          \
		OF(release, the_log_alone_has_every_revision_and_the_same_hash),                   \
		OF(release, a_backup_has_every_revision)

int main(void)
{
	const struct CMUnitTest tests[] = {
		DATA_OF("0.2.0"),
		DATA_OF("0.3.0"),
		DATA_OF("0.4.0"),
		DATA_OF("0.5.0"),
		DATA_OF("0.6.0"),
		DATA_OF("0.7.0"),
		DATA_OF("0.8.0"),
		DATA_OF("0.9.0"),
		OF("0.2.0", an_unapplied_txn_is_refused_until_its_release_has_applied_it),
		OF("0.3.0", an_unapplied_txn_is_refused_until_its_release_has_applied_it),
		OF("0.4.0", an_unapplied_txn_is_refused_until_its_release_has_applied_it),
		OF("0.3.0",
		   an_unapplied_conditional_chmod_is_refused_until_its_release_has_applied_it),
		OF("0.8.0", a_users_copies_in_the_store_is_renamed),
		OF("0.8.0", a_users_copies_in_the_log_is_renamed),
		OF("0.8.0", a_users_copies_in_a_backup_is_renamed),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
