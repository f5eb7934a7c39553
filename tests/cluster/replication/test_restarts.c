/* Tests that whatever was stored opens again. A seeded mix of all kinds of change runs on real
 * LMDB, and after every few changes all members stop and start again. Their files and their history
 * must then equal a model, and no member may have called its data damaged.
 *
 * The members are deterministic, so a mistake in reading a store stops all of them at once. Only a
 * restart of all shows that, because a single member would get a new copy from the others.
 *
 * A round makes each kind of change once, in random order. SEED=n chooses the changes of the long
 * tests, and RESTART_ROUNDS=n sets their length. The seed does not decide which changes share an
 * LMDB transaction, or how far an interrupted publish gets. */
#include "base/alloc.h"
#include "store/mvcc/mvcc.h"
#include "tests/lib/etcdctl.h"
#include "tests/lib/files.h"
#include "tests/lib/script.h"
#include "tests/lib/store_file.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))
#define SLOTS 40u      /* A tree has up to this many files. */
#define LARGE_SLOTS 4u /* The first files of a published tree are large. */
#define BUSY_SLOTS 4u  /* Changes through a mount use this many names, so that they meet. */
/* The last block is so small that a line more needs no new page at the end of the LMDB file. */
#define LARGE_BYTES (25 * MVCC_BLOCK_BYTES + 100)
#define LINE_BYTES 20u
#define VERSIONS_MAX 4096u

/* APP and SITE are published, FILES is changed through the mounts, and KEYS through etcd's API. */
enum tree_id { APP, SITE, FILES, KEYS, TREES };
static const char *const tree_names[TREES] = {"app", "site", "files", "keys"};

/* A content never changes, so versions share it. */
struct content {
	struct content *older; /* All contents form a list, for the teardown. */
	size_t size;
	char bytes[];
};

struct tree {
	const struct content *files[SLOTS]; /* NULL means that the file does not exist. */
};

struct version {
	uint64_t revision;
	struct tree trees[TREES];
};

struct history {
	size_t count;           /* The number of entries in `versions`. */
	uint64_t compacted;     /* The revision of the last compaction. */
	uint64_t floors[TREES]; /* A tree's history before this revision has been deleted. */
};

static struct cluster *cluster;
static unsigned seed_state;
static struct content *contents;
static struct version now, versions[VERSIONS_MAX];
static struct history history, history_of_backup;
static const struct version *before_last_change[TREES];
static unsigned restarts, files_compared;

static unsigned pick(size_t count)
{
	return (unsigned)((size_t)rand_r(&seed_state) % count);
}

static int any_node(void)
{
	return (int)pick((size_t)cluster->count);
}

/* --- The model --- */

/* Returns `old`, which may be NULL, with `size` new bytes written at the offset `at`. */
static const struct content *overwritten(const struct content *old, size_t at, size_t size)
{
	const size_t total = MAX(old ? old->size : 0, at + size);
	struct content *c = xcalloc(1, sizeof *c + total);

	*c = (struct content){.older = contents, .size = total};
	if (old)
		memcpy(c->bytes, old->bytes, old->size);
	noise_fill(c->bytes + at, size, pick(RAND_MAX));
	return contents = c;
}

/* The sizes lie around the limits of an LMDB node, a page, a block and a log entry. */
static size_t any_size(void)
{
	static const size_t sizes[] = {
		1, 100, 2020, 4080, MVCC_BLOCK_BYTES, MVCC_BLOCK_BYTES + 1, 200000, 1200000};
	return sizes[pick(COUNT(sizes))];
}

static const char *file_in(const char *top, enum tree_id id, unsigned slot)
{
	return path("%s/%s/f%02u", top, tree_names[id], slot);
}

static void add_version(void)
{
	cluster_settle(cluster);
	assert_true(history.count < VERSIONS_MAX);
	now.revision = node_status_number(cluster, /*node=*/0, "revision");
	versions[history.count++] = now;
}

static const struct version *any_version_since(uint64_t revision)
{
	size_t first = 0;
	while (versions[first].revision < revision)
		first++;
	return &versions[first + pick(history.count - first)];
}

static bool file_has(const char *name, const struct content *c)
{
	size_t size;
	char *bytes = file_load(name, &size);
	const bool equal = bytes && size == c->size && memcmp(bytes, c->bytes, size) == 0;

	free(bytes);
	files_compared++;
	return equal;
}

/* Returns the path of the first thing below `top` that differs from `tree`, or NULL. */
static const char *difference(const char *top, enum tree_id id, const struct tree *tree)
{
	char expected[SLOTS * sizeof("f00 ")] = "", names[2 * sizeof expected];
	size_t length = 0;

	for (unsigned slot = 0; slot < SLOTS; slot++) {
		const struct content *c = tree->files[slot];
		if (!c)
			continue;
		if (!file_has(file_in(top, id, slot), c))
			return file_in(top, id, slot);
		length += (size_t)snprintf(expected + length, sizeof expected - length, "f%02u ",
					   slot);
	}
	dir_names(path("%s/%s", top, tree_names[id]), names, sizeof names);
	return strcmp(names, expected) == 0 ? NULL : path("%s/%s", top, tree_names[id]);
}

static void assert_tree_is(const char *top, enum tree_id id, const struct tree *tree)
{
	const char *wrong = difference(top, id, tree);
	if (wrong)
		cluster_fail("after restart %u, %s differs from the model", restarts, wrong);
}

/* Compaction hides everything before its revision. An erasure spares each file that has not changed
 * between the version `v` and the erasure. */
static bool is_spared(const struct history *h, const struct version *v, enum tree_id id,
		      unsigned slot)
{
	if (v->revision < h->compacted)
		return false;
	for (; v->revision < h->floors[id]; v++)
		if (v[1].trees[id].files[slot] != v->trees[id].files[slot])
			return false;
	return true;
}

static void assert_tree_is_deleted(const char *top, enum tree_id id, const struct history *h,
				   const struct version *v)
{
	for (unsigned slot = 0; slot < SLOTS; slot++) {
		const struct content *c = v->trees[id].files[slot];
		if (!c)
			continue;
		const char *name = file_in(top, id, slot);
		if (is_spared(h, v, id, slot) ? !file_has(name, c)
					      : try_open(name, O_RDONLY) != -ENODATA)
			cluster_fail("after restart %u, %s is wrongly kept or deleted", restarts,
				     name);
	}
}

/* Checks each tree at each version that changed it, and at the first one that is kept. */
static void assert_history_is(const struct history *h, int node)
{
	for (const struct version *v = versions; v < versions + h->count; v++) {
		const char *top = path("%s/@%" PRIu64, cluster->nodes[node].mount, v->revision);
		for (enum tree_id id = 0; id < TREES; id++) {
			const struct tree *tree = &v->trees[id];
			if (v > versions && v->revision != h->floors[id] &&
			    memcmp(tree, &v[-1].trees[id], sizeof *tree) == 0)
				continue;
			if (v->revision < h->floors[id])
				assert_tree_is_deleted(top, id, h, v);
			else
				assert_tree_is(top, id, tree);
		}
	}
}

/* --- Restarts --- */

static void stop_all(int signal)
{
	for (int i = 0; signal == SIGKILL && i < cluster->count; i++)
		kill(cluster->nodes[i].pid, SIGKILL);
	for (int i = 0; i < cluster->count; i++)
		if (signal == SIGKILL)
			node_kill(cluster, i);
		else
			assert_int_equal(node_terminate(cluster, i), 0);
}

static void start_all(void)
{
	restarts++;
	cluster_start(cluster);
	assert_script_prints(cluster, "! grep -E 'damaged|truncated' log?", "");
	cluster_settle(cluster);
}

/* Every member shows its current files, and they take turns to show the history. */
static void assert_members_equal_the_model(void)
{
	for (int i = 0; i < cluster->count; i++)
		for (enum tree_id id = 0; id < TREES; id++)
			assert_tree_is(cluster->nodes[i].mount, id, &now.trees[id]);
	assert_history_is(&history, (int)restarts % cluster->count);
}

static void restart_and_compare(int signal)
{
	stop_all(signal);
	start_all();
	assert_members_equal_the_model();
}

/* --- Changes of single files --- */

static const char *mounted_file(unsigned slot)
{
	return file_in(cluster->nodes[any_node()].mount, FILES, slot);
}

static unsigned existing_slot(void)
{
	unsigned slot = pick(BUSY_SLOTS);
	while (!now.trees[FILES].files[slot])
		slot = (slot + 1) % BUSY_SLOTS;
	return slot;
}

static void save_in(unsigned slot)
{
	const struct content *c = now.trees[FILES].files[slot] = overwritten(NULL, 0, any_size());
	assert_int_equal(file_put(mounted_file(slot), O_TRUNC, c->bytes, c->size), 0);
}

static void save(void)
{
	save_in(pick(BUSY_SLOTS));
}

static void append(void)
{
	const unsigned slot = existing_slot();
	const size_t at = now.trees[FILES].files[slot]->size, size = any_size();
	const struct content *c = overwritten(now.trees[FILES].files[slot], at, size);

	assert_int_equal(file_put(mounted_file(slot), O_APPEND, c->bytes + at, size), 0);
	now.trees[FILES].files[slot] = c;
}

static void patch(void)
{
	const unsigned slot = existing_slot();
	const size_t at = pick(now.trees[FILES].files[slot]->size);
	const struct content *c = overwritten(now.trees[FILES].files[slot], at, LINE_BYTES);
	const int fd = open(mounted_file(slot), O_WRONLY | O_CLOEXEC);

	assert_int_equal(pwrite(fd, c->bytes + at, LINE_BYTES, (off_t)at), LINE_BYTES);
	assert_int_equal(close(fd), 0);
	now.trees[FILES].files[slot] = c;
}

/* Another file is saved first, so that the tree never becomes empty. */
static void delete_file(void)
{
	const unsigned slot = existing_slot();

	save_in((slot + 1) % BUSY_SLOTS);
	add_version();
	assert_int_equal(unlink(mounted_file(slot)), 0);
	now.trees[FILES].files[slot] = NULL;
}

static void rename_file(void)
{
	const char *mount = cluster->nodes[any_node()].mount;
	const unsigned from = existing_slot(), to = (from + 1 + pick(BUSY_SLOTS - 1)) % BUSY_SLOTS;

	assert_int_equal(rename(file_in(mount, FILES, from), file_in(mount, FILES, to)), 0);
	now.trees[FILES].files[to] = now.trees[FILES].files[from];
	now.trees[FILES].files[from] = NULL;
}

static void put_key(void)
{
	const unsigned slot = pick(BUSY_SLOTS);
	const size_t size = any_size();
	struct content *c = (struct content *)overwritten(NULL, 0, size);
	char *text = xcalloc(size + 1, 1);
	struct run_result r;

	for (size_t i = 0; i < size; i++)
		text[i] = c->bytes[i] = (char)('a' + (c->bytes[i] & 15));
	etcdctl(any_node(), &r, formatted("put f%02u", slot), text);
	free(text);
	if (r.status != 0)
		cluster_fail("etcdctl put: %s", r.err);
	run_result_free(&r);
	now.trees[KEYS].files[slot] = c;
}

/* --- Changes of whole trees --- */

static void ctl(const char *arguments)
{
	assert_script_succeeds(cluster,
			       formatted("ctl%d --yes %s 2>&1", any_node() + 1, arguments));
}

static enum tree_id published_tree(void)
{
	return pick(2) ? APP : SITE;
}

static void replace_tree(enum tree_id id, const struct tree *tree)
{
	before_last_change[id] = &versions[history.count - 1];
	now.trees[id] = *tree;
}

/* Writes the tree to a local directory, and returns its path. */
static const char *check_out(enum tree_id id, const struct tree *tree)
{
	const char *dir = path("%s/%s", cluster->dir, tree_names[id]);

	dir_remove(dir);
	assert_int_equal(mkdir(dir, 0755), 0);
	for (unsigned slot = 0; slot < SLOTS; slot++) {
		const struct content *c = tree->files[slot];
		if (c)
			assert_int_equal(
				file_put(file_in(cluster->dir, id, slot), 0, c->bytes, c->size), 0);
	}
	return dir;
}

static void publish(enum tree_id id, const struct tree *tree)
{
	ctl(formatted("publish %s --to %s --no-wait", check_out(id, tree), tree_names[id]));
	replace_tree(id, tree);
}

static struct tree with_new_large_files(enum tree_id id)
{
	struct tree tree = now.trees[id];
	for (unsigned slot = 0; slot < LARGE_SLOTS; slot++)
		tree.files[slot] = overwritten(NULL, 0, LARGE_BYTES);
	return tree;
}

static void publish_large_files(void)
{
	const enum tree_id id = published_tree();
	const struct tree tree = with_new_large_files(id);
	publish(id, &tree);
}

static void publish_small_files(void)
{
	const enum tree_id id = published_tree();
	struct tree tree = now.trees[id];

	for (unsigned slot = LARGE_SLOTS; slot < SLOTS; slot++)
		if (pick(2))
			tree.files[slot] = pick(3) ? overwritten(NULL, 0, 1 + pick(3000)) : NULL;
	publish(id, &tree);
}

/* This uploads whole files, of which the store keeps only the last blocks. */
static void publish_appended_lines(void)
{
	const enum tree_id id = published_tree();
	struct tree tree = now.trees[id];

	for (unsigned slot = 0; slot < LARGE_SLOTS; slot++)
		tree.files[slot] =
			overwritten(tree.files[slot], tree.files[slot]->size, LINE_BYTES);
	publish(id, &tree);
}

static bool index_is_applied(void *index)
{
	return node_status_number(cluster, /*node=*/0, "applied_index") >= *(uint64_t *)index;
}

/* Signals tallyctl once its upload has begun, and restarts all members. The restart settles whether
 * the publish took effect. If tallyctl did not report success, either tree is right. */
static void interrupt_publish(void)
{
	const enum tree_id id = published_tree();
	const struct tree tree = with_new_large_files(id);
	const char *const argv[] = {
		tallyctl_binary(),    "--endpoints", cluster->nodes[0].data, "--yes",     "publish",
		check_out(id, &tree), "--to",        tree_names[id],         "--no-wait", NULL};
	uint64_t index = node_status_number(cluster, /*node=*/0, "applied_index") + 1 + pick(3);
	const int pid = run_spawn(argv, path("%s/publish.log", cluster->dir));
	int status;

	assert_true(pid > 0);
	assert_true(wait_until(index_is_applied, &index, CLUSTER_WAIT_MS));
	kill(pid, pick(2) ? SIGINT : SIGKILL);
	assert_true(await_child_exit(pid, CLUSTER_WAIT_MS, &status));
	stop_all(pick(2) ? SIGTERM : SIGKILL);
	start_all();
	if (status == 0 || difference(cluster->nodes[0].mount, id, &now.trees[id]))
		replace_tree(id, &tree);
	assert_members_equal_the_model();
}

static void undo(void)
{
	const enum tree_id id = published_tree();
	const struct version *before = before_last_change[id];

	if (!before || before->revision < history.floors[id])
		return;
	ctl(formatted("undo %s --no-wait", tree_names[id]));
	replace_tree(id, &before->trees[id]);
}

static void roll_back(void)
{
	const enum tree_id id = pick(3) ? published_tree() : FILES;
	const struct version *v = any_version_since(history.floors[id]);

	if (memcmp(&v->trees[id], &now.trees[id], sizeof(struct tree)) == 0)
		return;
	ctl(formatted("rollback %s %" PRIu64 " --no-wait", tree_names[id], v->revision));
	replace_tree(id, &v->trees[id]);
}

/* --- Deleting and saving history --- */

/* An interrupted publish keeps history from being deleted until its lease expires. No other lease
 * exists here. A revocation may fail only because that lease has just expired. */
static void revoke_leases(void)
{
	assert_script_succeeds(cluster, "for id in $(ctl1 lease list | sed 1d); do "
					"ctl1 --yes lease revoke $id 2>&1 || :; done");
	assert_script_prints(cluster, "ctl1 lease list", "found 0 leases\n");
}

static void erase(void)
{
	const enum tree_id id = pick(3) ? published_tree() : FILES;

	revoke_leases();
	ctl(formatted("compact %" PRIu64 " %s", now.revision, tree_names[id]));
	history.floors[id] = now.revision;
}

static void compact(void)
{
	const uint64_t revision = any_version_since(history.compacted)->revision;

	if (revision == history.compacted)
		return;
	revoke_leases();
	ctl(formatted("compact %" PRIu64, revision));
	history.compacted = revision;
	for (enum tree_id id = 0; id < TREES; id++)
		history.floors[id] = MAX(history.floors[id], revision);
}

static void back_up(void)
{
	ctl("snapshot save backup");
	history_of_backup = history;
}

/* Replaces the cluster by a single member that starts from the last backup. */
static void restore_backup(void)
{
	size_t size;
	char *backup = file_load(path("%s/backup", cluster->dir), &size);

	assert_non_null(backup);
	assert_int_equal(cluster_teardown(NULL), 0);
	cluster = cluster_new(1, DEFAULT_OPTIONS);
	assert_int_equal(file_put(path("%s/backup", cluster->dir), 0, backup, size), 0);
	free(backup);
	assert_script_succeeds(cluster, "rmdir $d1; $ctl snapshot restore backup $d1");
	start_all();
}

static void assert_member_equals_the_backup(void)
{
	for (enum tree_id id = 0; id < TREES; id++)
		assert_tree_is(cluster->nodes[0].mount, id,
			       &versions[history_of_backup.count - 1].trees[id]);
	assert_history_is(&history_of_backup, /*node=*/0);
}

/* --- The tests --- */

static void run_round(void)
{
	void (*changes[])(void) = {save,
				   append,
				   patch,
				   delete_file,
				   rename_file,
				   put_key,
				   publish_small_files,
				   publish_large_files,
				   publish_appended_lines,
				   interrupt_publish,
				   undo,
				   roll_back,
				   erase,
				   compact,
				   back_up};

	for (size_t left = COUNT(changes); left > 0; left--) {
		const unsigned chosen = pick(left);
		changes[chosen]();
		changes[chosen] = changes[left - 1];
		add_version();
		if (left == 1 || pick(4) == 0)
			restart_and_compare(pick(2) ? SIGTERM : SIGKILL);
	}
}

static void begin(int members, unsigned seed)
{
	note("SEED=%u", seed);
	seed_state = seed;
	cluster = etcdctl_cluster_up(members, "timeout=30s,etcd_root=keys");
	assert_script_succeeds(cluster, "mkdir $m1/files");
	save();
	put_key();
	for (enum tree_id id = APP; id <= SITE; id++) {
		now.trees[id] = with_new_large_files(id);
		ctl(formatted("publish %s --to %s --no-wait", check_out(id, &now.trees[id]),
			      tree_names[id]));
	}
	add_version();
}

static void run_mix(int members, unsigned seed, unsigned rounds)
{
	begin(members, seed);
	for (unsigned i = 0; i < rounds; i++)
		run_round();
	restore_backup();
	assert_member_equals_the_backup();

	/* LMDB may leave any number of free pages unwritten at the end of its file. Whether the
	 * changes above did so depends on timing, so the last restart makes sure of it. That needs
	 * a store with little free space, such as a restored one. */
	stop_all(SIGTERM);
	store_file_make_gap(path("%s/store", cluster->nodes[0].data));
	start_all();
	assert_member_equals_the_backup();
	note("%zu changes, %u restarts, %u files compared", history.count, restarts,
	     files_compared);
}

static unsigned setting(const char *name, unsigned normal)
{
	const char *text = getenv(name);
	return text && *text ? (unsigned)strtoul(text, NULL, 10) : normal;
}

static void run_long_mix(int members)
{
	run_mix(members, setting("SEED", (unsigned)getpid()),
		setting("RESTART_ROUNDS", (unsigned)scaled_count(8)));
}

static void restarts_between_fixed_changes_keep_files_and_history(void **state)
{
	(void)state;
	run_mix(/*members=*/3, /*seed=*/1, /*rounds=*/1);
}

static void restarts_of_one_member_between_random_changes_keep_files_and_history(void **state)
{
	(void)state;
	run_long_mix(/*members=*/1);
}

static void restarts_of_three_members_between_random_changes_keep_files_and_history(void **state)
{
	(void)state;
	run_long_mix(/*members=*/3);
}

static int teardown(void **state)
{
	for (struct content *c; (c = contents); free(c))
		contents = c->older;
	now = (struct version){0};
	history = (struct history){0};
	memset(before_last_change, 0, sizeof before_last_change);
	restarts = files_compared = 0;
	return cluster_teardown(state);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(restarts_between_fixed_changes_keep_files_and_history,
					  teardown),
		cmocka_unit_test_teardown(
			restarts_of_one_member_between_random_changes_keep_files_and_history,
			teardown),
		cmocka_unit_test_teardown(
			restarts_of_three_members_between_random_changes_keep_files_and_history,
			teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
