/* change.c: compares two states of a path for `tallyctl log` and `undo`, and encodes such a
 * change for SAVES. A "save" is a quick run of revisions by one user. "Aspects" are what differs.
 *
 * change  bytes key, u8 role, u8 aspects, u64 expected, i64 time_ns, i64 save_duration_ns;
 *         for both sides: u64 revision, u32 mode, u32 uid, u32 gid, u64 size, and if `role` has the
 *         bit HAS_OWNERS, bytes owner; then the author;
 *         only within tallyctl, and unless it is empty: bytes message */
#include "store/history/change.h"

#include "store/history/content.h"

#include <errno.h>
#include <fnmatch.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#define HAS_OWNERS 0x80u

const char *aspect_name(unsigned bit)
{
	static const char *const names[ASPECTS_COUNT] = {"type",  "content", "mode",  "owner",
							 "links", "xattrs",  "added", "deleted"};
	return names[bit];
}

/* Returns the ASPECT_* bits in which `b` differs from `a`, or a negative errno. A record with mode
 * 0 does not exist. The number of reads is added to *work. */
int change_aspects(struct mvcc *m, const struct record *a, const struct record *b, uint64_t *work)
{
	if (a->mode == 0 || b->mode == 0)
		return (a->mode ? ASPECT_DELETED : 0) | (b->mode ? ASPECT_ADDED : 0);
	if ((a->mode ^ b->mode) & S_IFMT)
		return ASPECT_TYPE;
	int same = a->stored.main == b->stored.main ? 1 : history_same_content(m, a, b, work);
	if (same < 0)
		return same;
	struct writer x = {0}, y = {0};
	bool xattrs =
		span_equal(tree_other_xattrs(a->xattrs, &x), tree_other_xattrs(b->xattrs, &y));
	bool owner = span_equal(tree_owner(a->xattrs), tree_owner(b->xattrs));
	writer_free(&x);
	writer_free(&y);
	return (same ? 0 : ASPECT_CONTENT) | (a->mode == b->mode ? 0 : ASPECT_MODE) |
	       (owner && a->uid == b->uid && a->gid == b->gid ? 0 : ASPECT_OWNER) |
	       (xattrs ? 0 : ASPECT_XATTRS);
}

static void change_set_owner(struct name_change *c, int side, struct span owner)
{
	snprintf(c->owner[side], sizeof(c->owner[side]), "%.*s", (int)owner.size,
		 owner.size ? (const char *)owner.data : "");
}

/* Fills in both sides of `c` from c->key and c->revision[], and sets c->aspects. */
int change_compare(struct mvcc *m, struct name_change *c, uint64_t *work)
{
	struct record r[SIDES] = {0};
	int result = 0;

	for (int side = OLD; side < SIDES && result == 0; side++) {
		result = mvcc_get(m, c->key, c->revision[side], &r[side]);
		result = result == -ENOENT ? 0 : result;
		c->entry[side] = tree_entry_of(&r[side]);
		c->entry[side].key = c->key;
		change_set_owner(c, side, tree_owner(r[side].xattrs));
		c->leased[side] = r[side].lease != 0;
		++*work;
	}
	if (result == 0)
		result = change_aspects(m, &r[OLD], &r[NEW], work);
	c->aspects = (uint8_t)result;
	record_done(&r[OLD]);
	record_done(&r[NEW]);
	return result < 0 ? result : 0;
}

int change_of(struct mvcc *m, const struct save *s, const struct save_name *n,
	      struct name_change *out, uint64_t *work)
{
	*out = (struct name_change){.key = n->key,
				    .revision = {s->first - 1, n->last},
				    .time_ns = n->time_ns,
				    .save_duration_ns = s->duration_ns,
				    .author = s->author};
	return change_compare(m, out, work);
}

bool change_name_is_swap(struct span name)
{
	static const char *const patterns[] = {".*.sw[a-px]", ".*.swpx",   ".sw[a-px]", ".swpx",
					       ".*.kate-swp", ".~lock.*#", ".#*",       "#*#"};
	char text[256];

	if (name.size == 0 || !memchr(".#", *(const char *)name.data, 2)) /* As all patterns. */
		return false;
	snprintf(text, sizeof(text), "%.*s", (int)name.size, (const char *)name.data);
	for (size_t i = 0; i < sizeof(patterns) / sizeof(*patterns); i++)
		if (fnmatch(patterns[i], text, 0) == 0)
			return true;
	return false;
}

bool change_name_is_temporary(struct span name)
{
	return change_name_is_swap(name) ||
	       (name.size >= 4 && memcmp((const char *)name.data + name.size - 4, ".tmp", 4) == 0);
}

/* Returns 1 if `c` concerns a temporary file in a directory that stays, else 0 or an error. The
 * path that the user named (`path`), and a revision that is a save by itself, never count. */
int change_is_temporary(struct mvcc *m, struct span path, const struct save_name *n,
			const struct name_change *c)
{
	const char *key = c->key.data, *slash = memrchr(key, '/', c->key.size);
	size_t start = slash ? (size_t)(slash - key) + 1 : 0;
	const struct tree_entry *old = &c->entry[OLD];
	struct name_change parent = {.key = {key, slash ? start - 1 : 0},
				     .revision = {c->revision[OLD], c->revision[NEW]}};
	struct record moved = {0};

	if (c->author.own_save || span_equal(path, c->key) || S_ISDIR(old->mode) ||
	    S_ISDIR(c->entry[NEW].mode))
		return 0;
	/* A file that was empty, then filled, and then renamed away counts as temporary. Scripts
	 * use mktemp(1) that way. */
	bool filled = n->renamed_away && S_ISREG(old->mode) && old->size == 0 &&
		      mvcc_get(m, c->key, n->last - 1, &moved) == 0 && moved.size > 0;
	record_done(&moved);
	if (!filled && !change_name_is_temporary((struct span){key + start, c->key.size - start}))
		return 0;
	if (!slash)
		return 1;
	/* A deleted file's directory may have been removed in a later revision, as by `rm -r`. So
	 * compare with the directory's current state, not its state at the deletion. */
	if (c->aspects & ASPECT_DELETED)
		parent.revision[NEW] = mvcc_revision(m);
	int error = change_compare(m, &parent, &(uint64_t){0});
	return error ? error : !(parent.aspects & (ASPECT_ADDED | ASPECT_DELETED | ASPECT_TYPE));
}

void change_encode(struct writer *w, const struct name_change *c)
{
	const bool has_owners = c->owner[OLD][0] || c->owner[NEW][0];

	writer_bytes(w, c->key.data, c->key.size);
	writer_u8(w, c->role | (has_owners ? HAS_OWNERS : 0));
	writer_u8(w, c->aspects);
	writer_u64(w, c->expected);
	writer_u64(w, (uint64_t)c->time_ns);
	writer_u64(w, (uint64_t)c->save_duration_ns);
	for (int side = OLD; side < SIDES; side++) {
		writer_u64(w, c->revision[side]);
		writer_u32(w, c->entry[side].mode);
		writer_u32(w, c->entry[side].uid);
		writer_u32(w, c->entry[side].gid);
		writer_u64(w, c->entry[side].size);
		if (has_owners)
			writer_bytes(w, c->owner[side], strlen(c->owner[side]));
	}
	author_encode(w, &c->author);
	if (c->message.size > 0)
		writer_bytes(w, c->message.data, c->message.size);
}

int change_decode(struct span bytes, struct name_change *out)
{
	struct reader r = reader_over(bytes.data, bytes.size);
	struct name_change c = {.key = reader_bytes(&r, MVCC_KEY_MAX)};
	const uint8_t role = reader_u8(&r);

	c.role = role & ~HAS_OWNERS;
	c.aspects = reader_u8(&r);
	c.expected = reader_u64(&r);
	c.time_ns = (int64_t)reader_u64(&r);
	c.save_duration_ns = (int64_t)reader_u64(&r);
	for (int side = OLD; side < SIDES; side++) {
		c.revision[side] = reader_u64(&r);
		c.entry[side].key = c.key;
		c.entry[side].mode = reader_u32(&r);
		c.entry[side].uid = reader_u32(&r);
		c.entry[side].gid = reader_u32(&r);
		c.entry[side].size = reader_u64(&r);
		if (role & HAS_OWNERS)
			change_set_owner(&c, side, reader_bytes(&r, TREE_OWNER_BYTES - 1));
	}
	author_decode_all(&r, &c.author);
	if (reader_left(&r) > 0)
		c.message = reader_bytes(&r, MVCC_MESSAGE_MAX);
	if (!reader_done(&r) || c.role > ROLE_LEASED)
		return -EBADMSG;
	*out = c;
	return 0;
}
