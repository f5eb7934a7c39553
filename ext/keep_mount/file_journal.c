/* file_journal.c: logs a file's uncommitted changes in shared memory, so that they survive a crash
 * of the daemon. Each writeback adds a checkpoint, by which the next daemon finds out whether it
 * was committed. A part is the changes between two checkpoints. A held save is one that the cluster
 * has stored, and commits when the file is closed or this node dies.
 *
 * A journal is a series of records in the encoding of fields.h. Each begins with its type:
 *
 *   WRITE, APPEND, TRUNCATE  the file's size before, the offset or the new size, the bytes
 *   SHAPE                    a buffer's truncate_to and extend_to; it begins a rewritten part
 *   STATE                    the id of a WRITE or 0, the bytes of kept_changes_fields
 *   CHECKPOINT               struct checkpoint
 *
 * A valid journal has a STATE. */
#include "ext/keep_mount/file_journal.h"

#include "base/alloc.h"
#include "base/assertion.h"

#include <stdlib.h>
#include <sys/param.h>

/* A journal may exceed twice its content by this many bytes. */
#define SLACK_BYTES (SHARED_BLOCK_BYTES / 2)
/* A journal counts at least this much, so that the budget also bounds the number of blocks. */
#define COST_MIN (8u << 10)

enum { RECORD_SHAPE = FILE_EDIT_KINDS, RECORD_STATE, RECORD_CHECKPOINT };

static void checkpoint_fields(struct fields *c, struct checkpoint *p)
{
	FIELD(c, p->number);
	FIELD(c, p->held);
	FIELD(c, p->revision);
	FIELD(c, p->size);
	FIELD(c, p->dir);
	FIELD(c, p->holder);
	FIELD(c, p->ctime_ns);
	FIELD(c, p->mtime_ns);
	kept_attr_fields(c, &p->attr);
}

/* --- Writing --- */

/* Appends any record but a checkpoint. Each has two numbers and bytes. */
static void put_record(struct fs *fs, struct file_journal *j, uint64_t type, uint64_t first,
		       uint64_t second, struct span bytes)
{
	const uint64_t head[] = {type, first, second, bytes.size};

	shared_log_append(&fs->keep->blocks, &j->log, (struct span){head, sizeof(head)});
	shared_log_append(&fs->keep->blocks, &j->log, bytes);
}

static void put_checkpoint(struct fs *fs, struct file_journal *j, struct checkpoint *p)
{
	struct fields c;

	fields_encode(&c);
	fields_put(&c, RECORD_CHECKPOINT);
	checkpoint_fields(&c, p);
	shared_log_append(&fs->keep->blocks, &j->log, fields_record(&c));
	writer_free(&c.out);
}

/* Writes a buffer as records from which decoding rebuilds it. */
static void put_buffer(struct fs *fs, struct file_journal *j, const struct write_buffer *b)
{
	put_record(fs, j, RECORD_SHAPE, b->truncate_to, b->extend_to, (struct span){0});
	for (uint32_t i = 0; i < b->count; i++)
		put_record(fs, j, FILE_EDIT_WRITE, 0, b->ranges[i].offset,
			   (struct span){b->ranges[i].data, b->ranges[i].size});
	put_record(fs, j, FILE_EDIT_APPEND, 0, 0, (struct span){b->tail.data, b->tail.size});
}

static struct file_journal *journal_of(struct inode *n)
{
	if (!n->journal)
		n->journal = xcalloc(1, sizeof(*n->journal));
	return n->journal;
}

/* Sets the number of the newest checkpoint, and counts the journals that have one. */
static void set_newest(struct fs *fs, struct file_journal *j, uint64_t number)
{
	fs->keep->state->undecided += (number != 0) - (j->newest != 0);
	j->newest = number;
}

void file_journal_edit(struct fs *fs, struct inode *n, const struct file_edit *edit)
{
	put_record(fs, journal_of(n), edit->kind, edit->size_before, edit->offset, edit->bytes);
}

/* Records the command `c` by the times that it sets, which identify its result in the history. */
void file_journal_checkpoint(struct fs *fs, struct inode *n, const struct command *c)
{
	struct file_journal *j = journal_of(n);
	const struct request *next = held_save_next(n);
	struct checkpoint p = {.number = j->newest + 1,
			       .held = held_save_has_parts(n) ? j->held : 0,
			       .revision = mvcc_revision(fs->mvcc),
			       .size = file_size(&n->file),
			       .dir = c->dir_ino,
			       .ctime_ns = c->write.changed_ns,
			       .mtime_ns = c->set.mask & SET_MTIME ? c->set.mtime_ns : 0,
			       .attr = n->file.sent_attr};

	if (c->write.flags & WRITE_HOLD && c->write.truncate_to == 0)
		p.holder = (next ? next->handle : held_save_handle(n))->id;
	/* `next` is a held save that is sent while the previous save is still in flight. */
	if (next)
		p.held = j->sent;
	else
		j->sent = p.number;
	set_newest(fs, j, p.number);
	put_checkpoint(fs, j, &p);
}

void file_journal_commit(struct fs *fs, struct inode *n, uint64_t written_by)
{
	struct file_journal *j = journal_of(n);
	struct fields c;

	fields_encode(&c);
	kept_changes_fields(&c, n);
	put_record(fs, j, RECORD_STATE, written_by, 0, fields_record(&c));
	writer_free(&c.out);
	shared_log_commit(&fs->keep->blocks, &j->log);
	file_charge_journal(&n->file, roundup((uint64_t)j->log.size, COST_MIN));
}

bool file_journal_is_bloated(const struct inode *n)
{
	const struct file_journal *j = n->journal;
	uint64_t needed = write_buffer_cost(&n->file.sent) + write_buffer_cost(&n->file.written);

	/* With a held save, even a rewritten log can exceed `needed`, so require growth too. */
	return !j->log.overflowed &&
	       j->log.size > MAX(2 * needed, j->rewritten_size * UINT64_C(3) / 2) + SLACK_BYTES;
}

/* Re-encodes a journal. `how` can omit the parts up to checkpoint j->sent, or the last part. */
static void put_content(struct fs *fs, struct file_journal *j, struct file_journal_content *content,
			enum file_journal_rewrite how)
{
	for (uint32_t i = 0; how == JOURNAL_AFTER_SENT && i < content->checkpoints_count; i++)
		if (content->checkpoints[i].number == j->sent)
			file_journal_skip(content, i);
	const uint32_t last = content->checkpoints_count;
	for (uint32_t i = 0; i < last; i++) {
		put_buffer(fs, j, &content->parts[i]);
		put_checkpoint(fs, j, &content->checkpoints[i]);
	}
	if (how != JOURNAL_WITHOUT_LAST)
		put_buffer(fs, j, &content->parts[last]);
}

/* Replaces the journal with one whose content `how` selects. Returns the old log, to be freed. */
struct shared_log file_journal_rewrite(struct fs *fs, struct inode *n,
				       enum file_journal_rewrite how)
{
	struct file_journal *j = journal_of(n);
	struct file_journal_content content = {0};
	const struct shared_log old = j->log;

	if (how == JOURNAL_COMPACT && !j->newest && !writeback_in_flight(n))
		how = JOURNAL_FROM_BUFFER;
	if (how == JOURNAL_FROM_BUFFER) {
		ASSERT(write_buffer_empty(&n->file.sent));
		set_newest(fs, j, 0);
		*j = (struct file_journal){0};
		put_buffer(fs, j, &n->file.written);
	} else {
		shared_log_read(&fs->keep->blocks, &old, &content.bytes);
		j->log = (struct shared_log){.overflowed = old.overflowed ||
							   !file_journal_decode(&content)};
		if (!j->log.overflowed)
			put_content(fs, j, &content, how);
		file_journal_content_done(&content);
	}
	file_journal_commit(fs, n, 0);
	j->rewritten_size = j->log.size;
	return old;
}

struct shared_log file_journal_remove(struct fs *fs, struct inode *n)
{
	struct shared_log old = {0};

	if (!n->journal)
		return old;
	old = n->journal->log;
	set_newest(fs, n->journal, 0);
	free(n->journal);
	n->journal = NULL;
	file_charge_journal(&n->file, 0);
	return old;
}

/* --- Decoding --- */

/* Removes the part and the checkpoint at these indexes, and moves the later ones down. */
static void remove_part(struct file_journal_content *content, uint32_t part, uint32_t checkpoint)
{
	uint32_t count = content->checkpoints_count--;

	for (uint32_t i = part; i < count; i++)
		content->parts[i] = content->parts[i + 1];
	write_buffer_init(&content->parts[count]);
	for (uint32_t i = checkpoint; i + 1 < count; i++)
		content->checkpoints[i] = content->checkpoints[i + 1];
}

/* Merges part `index` with the next one. Returns false if no buffer can hold both. */
bool file_journal_merge(struct file_journal_content *content, uint32_t index)
{
	struct write_buffer *part = &content->parts[index];
	uint64_t base_size = content->checkpoints[index].size - part->tail.size;

	ASSERT(index < content->checkpoints_count);
	bool fits =
		base_size < KEPT_OFFSET_MAX && write_buffer_merge(part, base_size, part + 1) == 0;
	write_buffer_done(part + 1);
	remove_part(content, index + 1, index);
	return fits;
}

void file_journal_skip(struct file_journal_content *content, uint32_t index)
{
	ASSERT(index < content->checkpoints_count);
	for (uint32_t i = 0; i <= index; i++) {
		write_buffer_done(&content->parts[0]);
		remove_part(content, 0, 0);
	}
}

/* Decodes a checkpoint. It supersedes all earlier ones but p.held, so their parts are merged. */
static void decode_checkpoint(struct fields *c, struct file_journal_content *content)
{
	struct checkpoint p = {0};

	checkpoint_fields(c, &p);
	for (uint32_t i = content->checkpoints_count; i-- > 0;)
		if (content->checkpoints[i].number != p.held)
			fields_check(c, file_journal_merge(content, i));
	if (fields_check(c, content->checkpoints_count < JOURNAL_CHECKPOINTS_MAX))
		content->checkpoints[content->checkpoints_count++] = p;
}

/* Repeats an edit. The file may have grown on other machines between two edits, so each record has
 * the file's size before the edit. */
static bool repeat_edit(struct write_buffer *b, uint64_t type, uint64_t size_before,
			uint64_t offset, struct span bytes)
{
	uint64_t base_size = size_before - MIN(size_before, b->tail.size);

	if (size_before >= KEPT_OFFSET_MAX || offset >= KEPT_OFFSET_MAX)
		return false;
	if (type == FILE_EDIT_APPEND)
		write_buffer_append(b, bytes.data, bytes.size);
	if (type == FILE_EDIT_WRITE)
		return write_buffer_write(b, base_size, offset, bytes.data, bytes.size) == 0;
	if (type == FILE_EDIT_TRUNCATE)
		return write_buffer_truncate(b, base_size, offset) == 0;
	return type == FILE_EDIT_APPEND;
}

/* Applies any record but a checkpoint to `content`. See the format at the top of the file. */
static void decode_record(struct fields *c, struct file_journal_content *content, uint64_t type)
{
	struct write_buffer *part = &content->parts[content->checkpoints_count];
	uint64_t first = fields_get(c), second = fields_get(c);
	struct span bytes = {0};

	field_span(c, &bytes, KEPT_OFFSET_MAX);
	if (c->in.failed)
		return;
	if (type == RECORD_STATE) {
		content->state = bytes;
		content->written_by = first ? first : content->written_by;
	} else if (type == RECORD_SHAPE) {
		part->truncate_to = first;
		part->extend_to = second;
		fields_check(c, second < KEPT_OFFSET_MAX &&
					(first < KEPT_OFFSET_MAX || first == COMMAND_NO_TRUNCATE));
	} else {
		fields_check(c, repeat_edit(part, type, first, second, bytes));
	}
}

bool file_journal_decode(struct file_journal_content *content)
{
	struct fields c;

	for (uint32_t i = 0; i <= JOURNAL_CHECKPOINTS_MAX; i++)
		write_buffer_init(&content->parts[i]);
	fields_decode(&c, span_of_writer(&content->bytes), 0);
	while (reader_left(&c.in) && !c.in.failed) {
		uint64_t type = fields_get(&c);
		if (type == RECORD_CHECKPOINT)
			decode_checkpoint(&c, content);
		else
			decode_record(&c, content, type);
	}
	return reader_done(&c.in) && content->state.size > 0;
}

void file_journal_content_done(struct file_journal_content *content)
{
	for (uint32_t i = 0; i <= JOURNAL_CHECKPOINTS_MAX; i++)
		write_buffer_done(&content->parts[i]);
	writer_free(&content->bytes);
}
