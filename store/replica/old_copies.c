/* old_copies.c: the rename is an ordinary command, so all members and mirrors see it at the same
 * revision. Apply refuses it if the old entry is gone or the new name is taken by then. */
#include "store/replica/old_copies.h"

#include "base/clock.h"
#include "base/log.h"
#include "store/command/definitions.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* This is no longer than DEFINITIONS_DIR, so that no path below it becomes too long. */
#define NEW_NAME "_copies"

static void on_renamed(struct store_op *op)
{
	struct old_copies *o = (struct old_copies *)op;
	const int error = op->result.error;

	if (error == 0)
		log_warn("renamed " DEFINITIONS_DIR " at the top of the mount to %s in revision "
			 "%" PRIu64 ", because that name is now reserved for the options of copies",
			 o->name, op->result.revision);
	else if (error != -ENOENT && error != o->logged_error)
		log_warn("cannot rename the old " DEFINITIONS_DIR " at the top of the mount to %s "
			 "yet: %s; it stays readable, and adopt is refused until then",
			 o->name, strerror(-error));
	o->logged_error = error;
	atomic_store(&o->is_renaming, false);
}

/* Finds the first free name of "_copies", "_copies.2", "_copies.3" and so on. */
static void choose_name(struct old_copies *o, struct mvcc *m)
{
	struct rev stored;
	uint64_t ino;

	snprintf(o->name, sizeof(o->name), NEW_NAME);
	for (unsigned n = 2; mvcc_locate(m, span_of_string(o->name), &ino, &stored) == 0; n++)
		snprintf(o->name, sizeof(o->name), NEW_NAME ".%u", n);
}

void old_copies_tick(struct old_copies *o, struct store *s, int64_t now_ns)
{
	struct mvcc *m = store_mvcc(s);

	if (o->is_absent || now_ns < o->due_ns || atomic_load(&o->is_renaming) ||
	    store_format(s) < FORMAT_RENAMES_OLD_COPIES)
		return;
	/* Until the store has the protection, its log may still create the entry. */
	const bool is_protected = mvcc_format(m) >= MVCC_FORMAT_10;
	const int is_foreign = definitions_dir_is_foreign(m, MVCC_NEWEST);
	o->is_absent = is_protected && is_foreign == 0;
	if (is_foreign <= 0)
		return;
	choose_name(o, m);
	const struct command c = {.type = COMMAND_RENAME,
				  .key = span_of_string(DEFINITIONS_DIR),
				  .key2 = span_of_string(o->name),
				  .rename.flags = RENAME_NOREPLACE,
				  .write.truncate_to = COMMAND_NO_TRUNCATE,
				  .author = {.known = true, .uid = AUTHOR_NOBODY}};
	o->due_ns = now_ns + NS_PER_S;
	o->op = (struct store_op){.done = on_renamed};
	atomic_store(&o->is_renaming, true);
	store_submit(s, &c, &o->op);
}
