/* write.c: plans a WRITE, which turns the data written to an open file into the file's next
 * version. Its "base" is the revision of the file that the writer last saw. A "held save" is a
 * WRITE that was stored earlier without becoming visible. Large data is "staged" in earlier log
 * entries. WRITE_NUMBERED marks a new file whose inode number the mount has chosen. p->merged tells
 * the mount that the file may differ from what it wrote. */
#include "store/apply/commands.h"
#include "store/apply/content.h"
#include "store/command/acl.h"
#include "store/command/tree.h"
#include "store/tables/lock.h"

#include <errno.h>

int regular_only(const struct record *r)
{
	if (S_ISREG(r->mode))
		return 0;
	return S_ISDIR(r->mode) ? -EISDIR : -EINVAL;
}

void content_changed(const struct command *c, struct record *r)
{
	r->mtime_ns = r->ctime_ns;
	if (c->uid != 0)
		attr_drop_privileges(c, r);
}

struct joined_chunks {
	struct writer *out;
	uint32_t chunks;
};

static int append_staged_chunk(void *ctx, struct span chunk)
{
	struct joined_chunks *j = ctx;
	writer_raw(j->out, chunk.data, chunk.size);
	j->chunks++;
	return 0;
}

/* Gets a staged write's data, without a copy if possible. stage.chunk is the expected number of
 * chunks, or 0 for any. Returns -EIO if one is missing. */
int staged_join(struct plan *p, const struct command *c, struct span *out)
{
	struct joined_chunks j = {.out = &p->staged};
	struct stage_id id = {c->id.origin, c->id.epoch, c->stage.id};
	if (mvcc_stage_borrow(p->m, &id, c->stage.chunk, out))
		return 0;
	int err = plan_check_read(p, mvcc_stage_read(p->m, &id, append_staged_chunk, &j));
	if (err < 0 || (c->stage.chunk != 0 && c->stage.chunk != j.chunks))
		return -EIO;
	*out = span_of_writer(&p->staged);
	return 0;
}

/* Points `e` at the byte ranges to write, which are in the command or in its staged chunks. */
static int load_ranges(struct plan *p, const struct command *c, struct edit *e)
{
	e->ranges = c->write.ranges;
	e->count = c->write.ranges_count;
	if (!(c->write.flags & WRITE_STAGED))
		return 0;
	struct span content;
	int err = staged_join(p, c, &content);
	if (err < 0)
		return err;
	struct reader r = reader_over(content.data, content.size);
	if (command_ranges_decode(&r, &p->ranges, &e->count) < 0 || !reader_done(&r))
		return -EIO;
	e->ranges = p->ranges;
	return 0;
}

/* Gives a new file the inode number that its mount chose in advance. The number must have been
 * preallocated to that mount's node, and must still be unused. */
static void use_preallocated_ino(struct plan *p, uint64_t origin, uint64_t ino, struct change *at)
{
	const struct dedup_window *window = dedup_table_find(p->dedup, origin);
	if (!window || !dedup_ino_available(window, ino))
		return;
	at->record.ino = p->number = ino;
	p->number_origin = origin;
}

/* A request for inode numbers plans nothing. commit_numbers in apply.c allocates them. */
int apply_numbers(struct plan *p, const struct command *c)
{
	(void)p;
	(void)c;
	return 0;
}

/* Builds a record with the owner, mode and ACL that the writer's mount gave a new file at open(2).
 * made->xattrs borrows from the buffer `xattrs`. */
static int new_file_record(const struct command *c, struct record *made, struct writer *xattrs)
{
	const struct span name = {ACL_ACCESS, sizeof(ACL_ACCESS) - 1};
	struct writer inherited = {0};
	*made = (struct record){.mode = S_IFREG | (c->mode & 07777), .uid = c->uid, .gid = c->gid};
	if (c->write.acl.size == 0)
		return 0;
	int err =
		acl_set((struct span){0}, name, c->write.acl, &(uint32_t){made->mode}, &inherited);
	if (err == 0 && acl_chmod(span_of_writer(&inherited), made->mode, xattrs))
		made->xattrs = span_of_writer(xattrs);
	writer_free(&inherited);
	return err;
}

static bool write_is_numbered(const struct command *c)
{
	return c->write.flags & WRITE_NUMBERED;
}

/* Gives a new file the permissions that it had at open(2). The directory's default ACL may have
 * changed since then. */
static int keep_permissions(const struct command *c, struct change *at)
{
	struct writer xattrs = {0};
	struct record made;
	int err = new_file_record(c, &made, &xattrs);
	at->record.mode = made.mode;
	tree_set_owner(&xattrs, tree_owner(at->record.xattrs));
	plan_set_xattrs(at, &xattrs);
	return err;
}

/* Handles a WRITE that creates a file under a name that exists already. If the existing file has
 * the same inode number, this file was created before, and nothing is to be done. Otherwise two
 * machines have created the name, and their files must become one (merge.c). */
static int write_merge(struct plan *p, const struct command *c, struct change *at)
{
	struct writer xattrs = {0};
	struct record made;
	if (at->record.ino == c->ino)
		return 0;
	int err = new_file_record(c, &made, &xattrs);
	if (err == 0)
		err = merge_plan(p, c, at, &made);
	writer_free(&xattrs);
	return err;
}

/* Returns another caller's reservation into whose file a new file must merge, or NULL. */
const struct reservation *write_joins(struct plan *p, const struct command *c)
{
	const bool may_join = write_is_numbered(c) && !command_is_before_format_5(c);
	const struct reservation *r = may_join ? plan_reserved(p, c, c->key) : NULL;
	return r && r->file.ino != 0 ? r : NULL;
}

/* Creates the file for which another caller has reserved the name, and merges the command's file
 * into it. The other caller's WRITE later finds its own file. */
static int join_reserved(struct plan *p, const struct command *c, const struct reservation *r,
			 struct change *parent, struct change *at)
{
	struct writer xattrs = {0};
	struct record file;
	int err = reserved_record(r, &parent->record, &file, &xattrs);
	plan_create(p, c, parent, at, file.mode, 0);
	tree_set_owner(&xattrs, tree_owner(at->record.xattrs));
	plan_set_xattrs(at, &xattrs);
	at->record.mode = file.mode;
	at->record.uid = file.uid;
	at->record.gid = file.gid;
	use_preallocated_ino(p, r->origin, file.ino, at);
	p->merged = true;
	if (err == 0)
		err = write_merge(p, c, at);
	/* A caller without a reservation did not use O_EXCL, so it cannot expect EEXIST. */
	return err == -EEXIST && c->reserve.id == 0 ? -EACCES : err;
}

/* Plans to create the WRITE's file, or to merge it into the file that has reserved the name. */
static int make_target(struct plan *p, const struct command *c, struct change *at)
{
	struct change *parent;
	if (!S_ISREG(c->mode) && (c->mode & S_IFMT) != 0)
		return -EINVAL;
	int err = plan_parent(p, c->key, &parent);
	if (err < 0)
		return err;
	const struct reservation *first = write_joins(p, c);
	if (first)
		return join_reserved(p, c, first, parent, at);
	plan_create(p, c, parent, at, S_IFREG | (c->mode & 07777), (uint32_t)c->create.umask);
	if (!write_is_numbered(c))
		return 0;
	at->record.gid = c->gid;
	use_preallocated_ino(p, c->id.origin, c->ino, at);
	return c->bare ? 0 : keep_permissions(c, at);
}

bool write_by_ino(const struct command *c)
{
	return c->ino != 0 && !(c->write.flags & WRITE_NUMBERED);
}

/* Finds or creates the file that a WRITE changes, by inode number or by path. */
static int write_target(struct plan *p, const struct command *c, struct change **out)
{
	if (write_by_ino(c))
		return plan_target(p, c, out);
	int err = plan_at(p, c->key, out);
	if (err < 0)
		return err;
	if ((*out)->live && write_is_numbered(c) && !c->bare && (err = write_merge(p, c, *out)) < 0)
		return err;
	if ((*out)->live || ((c->write.flags & WRITE_EXCL) && plan_reserved(p, c, c->key)))
		return (c->write.flags & WRITE_EXCL) ? -EEXIST : 0;
	return (c->write.flags & WRITE_CREATE) ? make_target(p, c, *out) : plan_absent(p, c->key);
}

/* Returns the bytes that others have appended to `r` since the WRITE's base, or 0 if they have
 * rewritten or replaced the file. */
uint64_t write_appended_since(const struct command *c, const struct record *r)
{
	bool same_file = c->ino != 0 || r->created.main <= c->write.base;
	return same_file && r->rewritten <= c->write.base && r->size > c->write.base_size
		       ? r->size - c->write.base_size
		       : 0;
}

/* A mount defers changes of an open file's attributes, such as a chmod, until close. Returns the
 * mask of those changes that still apply. Meanwhile the caller may have lost ownership of the file.
 * `own` is true if the command creates its own file. */
static uint32_t permitted_attributes(const struct command *c, const struct change *at, bool own)
{
	return own || rights_may_own(c, &at->record) ? c->set.mask & ~(uint32_t)SET_SIZE : 0;
}

/* Handles a WRITE whose data was stored earlier (a held save), and has since been applied at
 * another node's request. Only looks the file up, because writing the data again would undo later
 * changes. */
static int write_find_published(struct plan *p, const struct command *c)
{
	struct command existing = *c;
	existing.write.flags &= ~(uint32_t)WRITE_CREATE;
	p->merged = true;
	int err = write_target(p, &existing, &p->target);
	return err < 0 ? err : regular_only(&p->target->record);
}

/* Returns true if a delayed write (a held save) without data comes too late. Its node was silent,
 * so another node dropped the write's placeholder (WRITE_MARK), and the file was rewritten since.
 * The write must not empty that newer content. */
static bool write_is_overtaken(const struct plan *p, const struct command *c,
			       const struct change *at)
{
	return c->write.flags & WRITE_AS_HELD && !p->hold.entry && !at->created &&
	       at->record.rewritten > c->write.base;
}

/* Returns true for a WRITE without data whose file has changed since its writer saw it. Its system
 * calls returned long ago, so it is ordered before that change. */
static bool write_is_late(const struct command *c, const struct edit *e, const struct change *at)
{
	bool has_base = c->write.base != 0 || c->write.flags & WRITE_NUMBERED;
	return e->count == 0 && !command_holds(c) && has_base && !at->created &&
	       at->record.modified.main != c->write.base && !command_is_before_format_5(c);
}

/* Cancels a delayed WRITE's truncation and extension if the file was rewritten after its base. The
 * exception is a new file (base 0) that merges into an empty one, which has no data to lose. */
static void write_cancel_resize(const struct command *c, struct edit *e, const struct record *r)
{
	if (r->rewritten <= c->write.base || (c->write.base == 0 && r->size == 0))
		return;
	e->truncate_to = COMMAND_NO_TRUNCATE;
	e->extend_to = 0;
}

/* Plans a WRITE, the command that carries an open file's buffered changes from a mount. It runs on
 * the apply thread. Creation, truncation, data and attributes come in one command, so that readers
 * never see half a save. The system calls behind it have usually returned already, so a concurrent
 * change is merged rather than refused where possible, and p->merged then tells the mount that its
 * cached content may be stale. */
int apply_write(struct plan *p, const struct command *c)
{
	struct edit e = {.truncate_to = c->write.truncate_to,
			 .extend_to = c->write.extend_to,
			 .append = c->write.flags & WRITE_APPEND};
	struct change *at;
	bool wrote;
	if (plan_hold_was_ended(p, c))
		return write_find_published(p, c);
	int err = plan_check_fence(p, c);
	if (err < 0)
		return err;
	err = write_target(p, c, &at);
	if (err < 0 || (err = regular_only(&at->record)) < 0 || (err = load_ranges(p, c, &e)) < 0)
		return err;
	if (c->hold.id.number != 0 && (err = plan_hold_ranges(p, c, &e)) < 0)
		return err;
	bool own = at->created && !p->merged, late = write_is_late(c, &e, at);
	uint32_t set = permitted_attributes(c, at, own);
	p->merged |=
		c->write.base != 0 && !at->created && at->record.modified.main != c->write.base;
	if (late)
		write_cancel_resize(c, &e, &at->record);
	if (write_is_overtaken(p, c, at)) {
		e.truncate_to = COMMAND_NO_TRUNCATE;
		p->merged = true;
	}
	if (p->merged && e.truncate_to != COMMAND_NO_TRUNCATE)
		e.kept = write_appended_since(c, &at->record);
	if ((err = content_edit(p, at, &e, &wrote)) < 0)
		return err;
	/* This stored write (held save) is applied on behalf of a silent node, which may later
	 * resend the same bytes. Mark the file as rewritten. Otherwise the resent WRITE would take
	 * these bytes for another writer's append, and duplicate them. */
	if (wrote && c == &p->hold.forced)
		at->record.rewritten = mvcc_revision(p->m) + 1;
	p->target = at;
	plan_unreserve_own(p, c);
	if (late && !wrote)
		set &= SET_PERMISSIONS;
	p->merged |= set != (c->set.mask & ~(uint32_t)SET_SIZE);
	if (!wrote && set == 0)
		return 0;
	plan_update(p, at);
	if (wrote && c->format >= FORMAT_DATABASES &&
	    locks_has_write_range(p->locks, at->record.ino))
		at->record.flags |= RECORD_DATABASE;
	at->replaced = wrote;
	at->attributes = !wrote;
	/* Truncating an existing file counts as a change even if the size stays the same, as for
	 * ftruncate(2). */
	if (wrote || (!at->created && !late && c->write.truncate_to != COMMAND_NO_TRUNCATE))
		content_changed(c, &at->record);
	attr_set(p, c, set, at);
	/* A user's new file has merged into an existing file, whose owner or group may be more
	 * privileged. So the user's set-ID bits are dropped. */
	if (set & SET_MODE && c->write.flags & WRITE_NUMBERED && !own && c->uid != 0)
		at->record.mode &= ~(uint32_t)(S_ISUID | S_ISGID);
	return 0;
}
