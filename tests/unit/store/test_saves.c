/* Replays the revisions that real tools make, and checks NAME@-1, the log and undo on each.
 *
 * A "save" is a run of revisions by one user with pauses under a second, such as an editor's
 * temporary file and rename. NAME@-1, `tallyctl log` and `tallyctl undo` treat it as one change. An
 * undo is a draft that lists names, each with the revision to restore.
 *
 * A `struct world` is a new store (w->m) with the state machine that applies commands to it.
 * put_file also creates missing directories. last_outcome has the result of the last command. */
#include "tests/unit/fixtures/apply_store.h"

#include "store/endpoint/handler.h"
#include "store/history/change.h"
#include "store/history/content.h"
#include "store/tables/draft.h"

#define CHANGES_MAX 64

/* Each history changes the file f from "old" to "new", in the directory d. The steps are:
 *
 *   create NAME [CONTENT]   with mode 0600
 *   write NAME [CONTENT]    replaces the content
 *   chmod NAME              sets the mode 0644
 *   wait                    pauses for 5 s
 *   rm NAME, mv FROM TO, mkdir NAME */
static const struct history {
	const char *tools;
	const char *steps;
	const char *other_name; /* The log also has a line for this name. */
} histories[] = {
	{"echo, cp, cp -a, ed, sudoedit", "write f new", NULL},
	{"truncate, then write", "write f; write f new", NULL},
	{"tar x, git checkout", "rm f; create f new", NULL},
	{"install, mv from another disk", "rm f; create f new; chmod f", NULL},
	{"install, if the empty file is published first", "rm f; create f; write f new; chmod f",
	 NULL},
	{"Python", "create t new; mv t f", NULL},
	{"perl -pi, patch", "create t new; chmod t; mv t f", NULL},
	{"rsync", "create .f.a1B2c3 new; chmod .f.a1B2c3; chmod .f.a1B2c3; mv .f.a1B2c3 f", NULL},
	{"sed -i", "create sedAb1; chmod sedAb1; write sedAb1 new; mv sedAb1 f", NULL},
	{"ansible", "create t; write t new; chmod t; chmod t; chmod t; mv t f; chmod f", NULL},
	{"dpkg",
	 "create f.dpkg-new new; chmod f.dpkg-new; create f.dpkg-tmp old; mv f.dpkg-new f; "
	 "rm f.dpkg-tmp",
	 NULL},
	{"vim",
	 "create .f.swp; rm .f.swp; create .f.swx; rm .f.swx; create .f.swp a; wait; "
	 "write .f.swp b; wait; create 4913; rm 4913; mv f f~; create f new; chmod f; rm f~; "
	 "wait; rm .f.swp",
	 NULL},
	{"vim, which is still running",
	 "create .f.swp; rm .f.swp; create .f.swp a; wait; create 4913; rm 4913; mv f f~; "
	 "create f new; chmod f; rm f~; write .f.swp b",
	 NULL},
	{"nano", "create .f.swp a; wait; write f new; rm .f.swp", NULL},
	{"emacs", "create .#f a; wait; mv f f~; create f new; rm .#f; chmod f", "d/f~"},
	{"emacs with an auto-save file",
	 "create .#f a; wait; create #f# n; wait; mv f f~; create f new; rm .#f; chmod f; rm #f#",
	 "d/f~"},
	{"visudo", "create f.tmp old; wait; write f.tmp new; chmod f.tmp; chmod f.tmp; mv f.tmp f",
	 NULL},
	{"mktemp in a slow script",
	 "create tmp.Xy; wait; write tmp.Xy new; chmod tmp.Xy; mv tmp.Xy f", "d/tmp.Xy"},
	{"a save, and the same content again",
	 "write f new; wait; write f new; wait; rm f; create f new; chmod f", NULL},
};

static int64_t now_ns;
static struct answer answer;
static struct change_filter filter; /* query_changes sends it. */
static struct name_change changes[CHANGES_MAX];

/* Applies a command 10 ms after the previous one. */
static int run_now(struct world *w, struct command c)
{
	c.time_ns = now_ns += SECOND / 100;
	c.author = (struct author){.known = true, .uid = w->uid, .node = "n1"};
	c.write.truncate_to = c.type == COMMAND_WRITE ? 0 : COMMAND_NO_TRUNCATE;
	return apply_command(w, c);
}

static void play_step(struct world *w, const char *step)
{
	char verb[8], name[32], argument[32] = "", key[64], key2[64];
	assert_true(sscanf(step, "%7s %31s %31s", verb, name, argument) >= 2);
	snprintf(key, sizeof(key), "d/%s", name);
	snprintf(key2, sizeof(key2), "d/%s", argument);
	const struct command_range range = {0, text(argument)};
	struct command c = {.key = text(key), .mode = 0644};
	if (strcmp(verb, "mv") == 0) {
		c.type = COMMAND_RENAME;
		c.key2 = text(key2);
	} else if (strcmp(verb, "create") == 0 || strcmp(verb, "write") == 0) {
		c.type = COMMAND_WRITE;
		c.mode = 0600;
		c.write.flags = strcmp(verb, "create") == 0 ? WRITE_CREATE : 0;
		c.write.ranges = &range;
		c.write.ranges_count = range.data.size > 0;
	} else if (strcmp(verb, "rm") == 0) {
		c.type = COMMAND_UNLINK;
	} else if (strcmp(verb, "mkdir") == 0) {
		c.type = COMMAND_MKDIR;
	} else {
		assert_string_equal(verb, "chmod");
		c.type = COMMAND_SETATTR;
		c.set.mask = SET_MODE;
	}
	assert_int_equal(run_now(w, c), 0);
}

/* Runs steps that are separated by semicolons. The comment above `histories` lists them. */
static void play(struct world *w, const char *steps)
{
	char copy[512], *rest = copy;
	snprintf(copy, sizeof(copy), "%s", steps);
	for (char *step; (step = strsep(&rest, ";"));) {
		step += strspn(step, " ");
		if (strcmp(step, "wait") == 0)
			now_ns += 5 * SECOND;
		else
			play_step(w, step);
	}
}

static void start_with_old_file_then(struct world *w, const char *steps)
{
	world_make(w);
	assert_int_equal(
		run_now(w, (struct command){.type = COMMAND_MKDIR, .key = text("d"), .mode = 0755}),
		0);
	play(w, "wait; create f old; chmod f; wait");
	play(w, steps);
}

/* Fills `changes`, and returns their number. */
static uint32_t query_changes(struct world *w, enum change_question question, const char *path,
			      uint64_t rev)
{
	struct writer message = {0};
	struct response response;
	answer_clear(&answer);
	answer.head.revision = rev ? rev : mvcc_revision(w->m);
	const struct rpc_request r = {.key = text(path),
				      .query = {.question = question, .filter = filter}};
	assert_int_equal(handler_saves(w->m, &r, &answer), 0);
	response_encode_head(&message, &answer.head);
	size_t head_size = message.size;
	writer_raw(&message, answer.kvs.data, answer.kvs.size);
	assert_int_equal(response_decode((struct span){message.data, message.size}, &response), 0);
	assert_in_range(response.kvs_count, 0, CHANGES_MAX);
	for (uint32_t i = 0; i < response.kvs_count; i++) {
		/* The changes must point into `answer`, which outlives `message`. */
		struct span bytes = response.kvs[i].value;
		bytes.data =
			answer.kvs.data + ((const uint8_t *)bytes.data - message.data - head_size);
		assert_int_equal(change_decode(bytes, &changes[i]), 0);
	}
	response_done(&response);
	writer_free(&message);
	return answer.head.kvs_count;
}

static int step(struct world *w, struct draft_step s)
{
	struct writer value = {0};
	draft_step_encode(&value, &s);
	int error = run_now(w, (struct command){.type = COMMAND_DRAFT,
						.lease.id = 77,
						.space.room = UINT64_MAX,
						.value = {value.data, value.size}});
	writer_free(&w->last_outcome.result.reply);
	writer_free(&value);
	return error;
}

static int by_key(const void *a, const void *b)
{
	const struct name_change *x = a, *y = b;
	return span_compare(x->key, y->key) ? span_compare(x->key, y->key) : x->role - y->role;
}

/* Sends the names of an undo, but does not commit them. Returns false if there is a conflict. It
 * undoes the revision `rev`, or with 0 the last save of `path`. */
static bool prepare_undo(struct world *w, const char *path, uint64_t rev)
{
	uint32_t count = query_changes(w, rev ? ASK_UNDO_REVISION : ASK_UNDO_PATH, path, rev),
		 names = 0;
	struct writer data = {0};
	qsort(changes, count, sizeof(*changes), by_key);
	for (uint32_t i = 0; i < count; i++)
		if (changes[i].role == ROLE_CONFLICT)
			return false;
	for (const struct name_change *c = changes; c < changes + count; c++) {
		if (c->role == ROLE_TEMPORARY || (c > changes && span_equal(c->key, c[-1].key)))
			continue;
		draft_name_encode(&data,
				  &(struct draft_name){c->key, c->revision[OLD], c->expected});
		names++;
	}
	assert_int_equal(step(w, (struct draft_step){DRAFT_REVERT, names, .revision = 1}), 0);
	assert_int_equal(step(w, (struct draft_step){DRAFT_NAMES, .data = {data.data, data.size}}),
			 0);
	writer_free(&data);
	return true;
}

static int commit(struct world *w)
{
	return step(w, (struct draft_step){.verb = DRAFT_COMMIT});
}

static bool exists(struct world *w, const char *key)
{
	return mvcc_locate(w->m, text(key), &(uint64_t){0}, &(struct rev){0}) == 0;
}

/* Checks that d has the old f, and `others` further names. */
static void assert_the_old_file(struct world *w, size_t others)
{
	struct mvcc_list list;
	assert_int_equal(mvcc_list(w->m, text("d"), LATEST_REVISION, &list), 0);
	assert_int_equal(list.count, 1 + others);
	mvcc_list_done(&list);
	assert_content(w, "d/f", "old");
	assert_int_equal(record_of(w, "d/f").mode, S_IFREG | 0644);
}

/* Asserts the content of d/f@-1. `may_read` limits the versions that the reader can open, and may
 * be NULL. */
static void assert_previous(struct world *w, bool (*may_read)(struct content_walk *, uint64_t),
			    const char *content)
{
	struct content_walk walk = {.m = w->m, .key = text("d/f"), .may_read = may_read};
	assert_int_equal(content_walk_begin(&walk, mvcc_revision(w->m)), 0);
	assert_int_equal(content_walk_step(&walk), 0);
	assert_true(span_equal(walk.record.data, text(content)));
	content_walk_done(&walk);
}

/* Checks that the log has the save, and before it only the creation of f and d. Returns the
 * revision of the save. */
static uint64_t assert_log_has_one_save(struct world *w, const struct history *h)
{
	uint32_t count = query_changes(w, ASK_LOG, "d", LATEST_REVISION), at = 0;
	while (at < count && changes[at].aspects == 0)
		at++;
	assert_int_equal(count - at, h->other_name ? 4 : 3);
	assert_true(span_equal(changes[at].key, text("d/f")));
	assert_true(!h->other_name || span_equal(changes[at + 1].key, text(h->other_name)));
	/* A file that the history makes without a chmod has the mode 0600. */
	bool narrower = record_of(w, "d/f").mode != (S_IFREG | 0644);
	assert_int_equal(changes[at].aspects, ASPECT_CONTENT | (narrower ? ASPECT_MODE : 0));
	return changes[at].revision[NEW];
}

/* Each history runs three times, and is undone by its directory, by its file, and by its
 * revision. */
static void every_tool_makes_one_save_that_can_be_undone(void **state)
{
	(void)state;
	for (size_t i = 0; i < 3 * sizeof(histories) / sizeof(*histories); i++) {
		const struct history *h = &histories[i / 3];
		struct world w;
		start_with_old_file_then(&w, h->steps);
		print_message("%s, undo %zu\n", h->tools, i % 3);
		assert_previous(&w, /*may_read=*/NULL, "old");
		uint64_t revision = assert_log_has_one_save(&w, h);
		size_t others = exists(&w, "d/.f.swp") + (i % 3 > 0 && exists(&w, "d/f~"));
		assert_true(prepare_undo(&w,
					 i % 3 == 0   ? "d"
					 : i % 3 == 1 ? "d/f"
						      : "",
					 i % 3 == 2 ? revision : 0));
		assert_int_equal(commit(&w), 0);
		/* An open session keeps its swap file. Only an undo of d removes a backup. */
		assert_the_old_file(&w, others);
		world_end(&w);
	}
}

/* After `exec 3>f`, a shell publishes each write. So the one save has two contents. */
static void undo_of_a_directory_reverts_a_whole_save_but_of_a_file_one_write(void **state)
{
	(void)state;
	for (int whole = 0; whole < 2; whole++) {
		struct world w;
		start_with_old_file_then(&w, "write f ne; write f new");
		assert_previous(&w, /*may_read=*/NULL, "ne");
		assert_log_has_one_save(&w, &(struct history){0});
		assert_true(prepare_undo(&w, whole ? "d" : "d/f", LATEST_REVISION));
		assert_int_equal(commit(&w), 0);
		assert_content(&w, "d/f", whole ? "old" : "ne");
		world_end(&w);
	}
}

/* A user can give one large file many names, and each name would be compared. Both versions have
 * the same content. The last argument is the work done so far. */
static void change_compare_assumes_a_difference_once_its_budget_is_spent(void **state)
{
	(void)state;
	static const char large[2 * MVCC_BLOCK_BYTES] = "x";
	const struct command_range range = {0, {large, sizeof(large)}};
	struct world w;
	start_with_old_file_then(&w, "rm f");
	for (int i = 0; i < 2; i++) {
		assert_int_equal(run_now(&w, (struct command){.type = COMMAND_WRITE,
							      .key = text("d/t"),
							      .write.flags = WRITE_CREATE,
							      .write.ranges = &range,
							      .write.ranges_count = 1}),
				 0);
		play(&w, "mv t f");
	}
	struct name_change c = {.key = text("d/f"),
				.revision = {mvcc_revision(w.m) - 1, mvcc_revision(w.m)}};
	assert_int_equal(change_compare(w.m, &c, &(uint64_t){0}), 0);
	assert_int_equal(c.aspects, 0);
	assert_int_equal(change_compare(w.m, &c, &(uint64_t){UINT32_MAX}), 0);
	assert_int_equal(c.aspects, ASPECT_CONTENT);
	world_end(&w);
}

static void an_undo_fails_if_a_name_changes_before_its_commit(void **state)
{
	(void)state;
	static const struct {
		const char *save, *meanwhile;
		int error;
	} races[] = {{"write f new", "write f newer", -ESTALE},
		     {"write f new", "rm f", -ESTALE},
		     {"rm f", "create f other", -ESTALE},
		     {"mkdir sub; create sub/a 1", "create sub/b 2", -ENOTEMPTY},
		     {"write f new", "create g unrelated", 0}};
	for (size_t i = 0; i < sizeof(races) / sizeof(*races); i++) {
		struct world w;
		start_with_old_file_then(&w, races[i].save);
		assert_true(prepare_undo(&w, "d", LATEST_REVISION));
		play(&w, races[i].meanwhile);
		uint64_t revision = mvcc_revision(w.m);
		assert_int_equal(commit(&w), races[i].error);
		assert_int_equal(mvcc_revision(w.m), revision + (races[i].error == 0));
		world_end(&w);
	}
}

static void write_by_another_user_is_a_separate_save_and_blocks_the_undo(void **state)
{
	(void)state;
	struct world w;
	start_with_old_file_then(&w, "write f new");
	uint64_t revision = mvcc_revision(w.m);
	w.uid = 1000;
	play(&w, "write f newer");
	assert_int_equal(query_changes(&w, ASK_LOG, "d/f", LATEST_REVISION), 3);
	assert_false(prepare_undo(&w, "", revision));
	world_end(&w);
}

static void a_file_is_never_undone_beyond_its_previous_content(void **state)
{
	(void)state;
	struct world w;
	start_with_old_file_then(&w, "write f 1; write f 2; write f 3");
	assert_true(prepare_undo(&w, "d/f", LATEST_REVISION));
	assert_int_equal(commit(&w), 0);
	assert_content(&w, "d/f", "2");
	world_end(&w);
}

static bool may_read_public(struct content_walk *w, uint64_t revision)
{
	struct record r = {0};
	bool may = mvcc_get(w->m, w->key, revision, &r) == 0 && r.mode & S_IROTH;
	record_done(&r);
	return may;
}

/* Whether or not a reader guesses a secret, NAME@-1 must stop at the secret. */
static void a_version_that_the_reader_cannot_open_is_never_compared(void **state)
{
	(void)state;
	static const char *const guesses[] = {"create t key; chmod t; mv t f",
					      "create t kez; chmod t; mv t f"};
	struct world w;
	for (int i = 0; i < 2; i++) {
		start_with_old_file_then(&w, "create t key; mv t f; wait");
		play(&w, guesses[i]);
		assert_previous(&w, may_read_public, "key");
		assert_previous(&w, /*may_read=*/NULL, i == 0 ? "old" : "key");
		world_end(&w);
	}
	/* The same file under a narrower mode, as after install(1), is no secret. */
	start_with_old_file_then(&w, "rm f; create f new; chmod f");
	assert_previous(&w, may_read_public, "old");
	world_end(&w);
}

/* walk.work counts the records that were read. */
static void finding_a_directorys_last_save_does_not_scan_later_revisions(void **state)
{
	enum { KEYS = 9000, LATER = 5000 };
	struct world w;
	struct save s;
	char key[32];
	(void)state;
	start_with_old_file_then(&w, "wait");
	for (int i = 0; i < KEYS; i++) {
		snprintf(key, sizeof(key), "d/%d", i);
		assert_int_equal(put_file(&w, key, "x"), 0);
	}
	/* The newest change is at the last key, which a search reaches after a pause. */
	assert_int_equal(put_file(&w, "d/z", "x"), 0);
	uint64_t newest = mvcc_revision(w.m);
	for (int i = 0; i < LATER; i++)
		assert_int_equal(put_file(&w, "other", "x"), 0);
	struct save_walk walk = {
		.m = w.m, .path = text("d"), .at = {mvcc_revision(w.m), 0}, .bytes_max = 1};
	assert_int_equal(save_read(&walk, &s), 0);
	assert_int_equal(s.last, newest);
	assert_in_range(walk.work, 0, LATER / 2);
	save_done(&s);
	world_end(&w);
}

/* The check is repeated at each compact revision. */
static void mvcc_history_part_returns_a_prefix_of_the_history(void **state)
{
	struct world w;
	struct mvcc_version *all, *part;
	size_t count, got;
	(void)state;
	start_with_old_file_then(
		&w, "write f 1; create g; write f 2; rm f; create g2; create f 3; write f 4");
	for (uint64_t compact = 1; compact <= mvcc_revision(w.m); compact++) {
		mvcc_begin(w.m, ++w.index, /*term=*/1);
		mvcc_compact(w.m, compact);
		mvcc_end(w.m, /*time_ns=*/0);
		assert_int_equal(mvcc_history(w.m, text("d/f"), &all, &count), 0);
		assert_int_equal(mvcc_history_part(w.m, text("d/f"), /*limit=*/2, &part, &got), 0);
		assert_int_equal(got, count < 2 ? count : 2);
		for (size_t i = 0; i < got; i++)
			assert_int_equal(part[i].rev.main, all[i].rev.main);
		free(part);
		free(all);
	}
	world_end(&w);
}

/* The later chmods change nothing, and so are no saves. */
static void undo_names_the_revision_that_the_log_shows(void **state)
{
	(void)state;
	struct world w;
	start_with_old_file_then(&w, "mv f f~; create f new; chmod f; chmod f; rm f~");
	assert_true(query_changes(&w, ASK_LOG, "d/f", LATEST_REVISION) > 0);
	const uint64_t logged = changes[0].revision[NEW];
	play(&w, "wait; chmod f; wait; chmod f");
	assert_true(query_changes(&w, ASK_UNDO_PATH, "d/f", LATEST_REVISION) > 0);
	assert_int_equal(changes[0].revision[NEW], logged);
	world_end(&w);
}

/* The steps `compacted` end at the compact revision, and the steps `kept` follow. A NULL path
 * undoes the last revision. In the last two cases, the save to undo is complete. */
static void a_save_whose_beginning_was_compacted_is_not_undone(void **state)
{
	(void)state;
	static const struct {
		const char *compacted, *kept, *path;
		int error;
	} cases[] = {{"mv f f~", "create f new", "d/f", -ENODATA},
		     {"write f", "write f new", "d/f", -ENODATA},
		     {"create g 1", "write f new", "d", -ENODATA},
		     {"rm f", "create f new", NULL, -ENODATA},
		     {"create g 1", "write f new", "d/f", 0},
		     {"create g 1", "wait; create h 1", "d", 0}};
	for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
		struct world w;
		start_with_old_file_then(&w, cases[i].compacted);
		const uint64_t compacted = mvcc_revision(w.m);
		play(&w, cases[i].kept);
		mvcc_begin(w.m, ++w.index, /*term=*/1);
		mvcc_compact(w.m, compacted);
		mvcc_end(w.m, /*time_ns=*/0);
		assert_int_equal(mvcc_flush(w.m), 0);
		const char *path = cases[i].path;
		query_changes(&w, path ? ASK_UNDO_PATH : ASK_UNDO_REVISION, path ? path : "",
			      LATEST_REVISION);
		assert_int_equal(answer.head.error, cases[i].error);
		world_end(&w);
	}
}

static void the_saves_of_a_busy_directory_do_not_each_search_its_keys(void **state)
{
	enum { KEYS = 3200, SAVES = 500 };
	struct world w;
	struct save s;
	char key[32];
	(void)state;
	start_with_old_file_then(&w, "wait");
	for (int i = 0; i < KEYS; i++) {
		snprintf(key, sizeof(key), "d/%d", i);
		assert_int_equal(put_file(&w, key, "x"), 0);
	}
	for (int i = 0; i < SAVES; i++)
		play(&w, "wait; write f new");
	struct save_walk walk = {
		.m = w.m, .path = text("d"), .at = {mvcc_revision(w.m), 0}, .bytes_max = 4096};
	for (int i = 0; i < SAVES; i++) {
		assert_int_equal(save_read(&walk, &s), 0);
		assert_int_equal(s.count, 1);
		save_done(&s);
	}
	assert_in_range(walk.work, 0, 10 * SAVES); /* One search costs 100. */
	world_end(&w);
}

/* The client needs the first change to tell a mistyped path, and a file's to follow its renames. */
static void a_filter_spares_the_first_save_and_the_changes_of_the_path_itself(void **state)
{
	struct world w;
	(void)state;
	start_with_old_file_then(&w, "mkdir s; wait; create s/a 1; wait; write s/a 2; wait; "
				     "write s/a 3; wait; write s/a 4");
	assert_int_equal(query_changes(&w, ASK_LOG, "d/s", 0), 5);
	filter = (struct change_filter){.node = text("n1")};
	assert_int_equal(query_changes(&w, ASK_LOG, "d/s", 0), 5);
	/* The authors have no recorded name, so only the client can judge them. */
	filter = (struct change_filter){.user = text("ann")};
	assert_int_equal(query_changes(&w, ASK_LOG, "d/s", 0), 5);
	filter = (struct change_filter){.message = text("ticket")};
	assert_int_equal(query_changes(&w, ASK_LOG, "d/s/a", 0), 4);
	assert_int_equal(query_changes(&w, ASK_LOG, "d/s", 0), 2);
	assert_int_equal(changes[0].revision[NEW], mvcc_revision(w.m));
	assert_true(span_is(changes[1].key, "d/s"));
	filter = (struct change_filter){0};
	world_end(&w);
}

static int end(void **state)
{
	(void)state;
	answer_free(&answer);
	return 0;
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_save_whose_beginning_was_compacted_is_not_undone),
		cmocka_unit_test(undo_names_the_revision_that_the_log_shows),
		cmocka_unit_test(every_tool_makes_one_save_that_can_be_undone),
		cmocka_unit_test(undo_of_a_directory_reverts_a_whole_save_but_of_a_file_one_write),
		cmocka_unit_test(change_compare_assumes_a_difference_once_its_budget_is_spent),
		cmocka_unit_test(an_undo_fails_if_a_name_changes_before_its_commit),
		cmocka_unit_test(write_by_another_user_is_a_separate_save_and_blocks_the_undo),
		cmocka_unit_test(a_file_is_never_undone_beyond_its_previous_content),
		cmocka_unit_test(finding_a_directorys_last_save_does_not_scan_later_revisions),
		cmocka_unit_test(the_saves_of_a_busy_directory_do_not_each_search_its_keys),
		cmocka_unit_test(a_filter_spares_the_first_save_and_the_changes_of_the_path_itself),
		cmocka_unit_test(mvcc_history_part_returns_a_prefix_of_the_history),
		cmocka_unit_test(a_version_that_the_reader_cannot_open_is_never_compared),
	};
	return cmocka_run_group_tests_name("saves", tests, NULL, end);
}
