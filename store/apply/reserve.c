/* reserve.c: reserves names for open(2) with O_CREAT. The reservation decides at open whose file
 * gets the name, although the file is created only at close. Reservations expire, and each has a
 * "weight" in the table that grows with the length of its path. A slot is "live" until its
 * reservation expires. A lookup gives RESERVATIONS_MAX for "no slot". p->unreserved lists the slots
 * to free. */
#include "base/assertion.h"
#include "store/apply/commands.h"
#include "store/command/acl.h"
#include "store/tables/user_share.h"

#include <errno.h>
#include <sys/param.h>

/* Expired reservations are removed whenever the table's count is a multiple of this. */
#define SWEEP_EVERY 64u

/* A name that open(O_EXCL) reserves counts once towards RESERVATIONS_MAX, plus once for each
 * WEIGHT_BYTES of its path. So all reservations together take at most 2 MiB. */
#define WEIGHT_BYTES 256u

/* Returns how many times a reserved name of this length counts towards RESERVATIONS_MAX. */
static uint32_t reserve_weight(const struct plan *p, size_t key_size)
{
	return p->bare ? 1 : 1 + (uint32_t)key_size / WEIGHT_BYTES;
}

bool plan_slot_is_live(const struct plan *p, uint32_t slot)
{
	const struct reservation *r = &p->reservations->slots[slot];
	if (r->delegation)
		return p->before_format_5 && reservation_is_live(r, p->dedup, p->delegation_ns);
	return reservation_is_live(r, p->dedup, p->time_ns);
}

/* Returns another caller's live reservation of `key`, or NULL. */
const struct reservation *plan_reserved(struct plan *p, const struct command *c, struct span key)
{
	const struct reservations *all = p->reservations;
	uint32_t slot = reservations_find(all, key, 0);
	for (; slot < RESERVATIONS_MAX; slot = reservations_find(all, key, slot + 1))
		if (plan_slot_is_live(p, slot) && !reservation_is_own(&all->slots[slot], c))
			return &all->slots[slot];
	return NULL;
}

bool plan_reserved_by_other_user(struct plan *p, struct span key, enum reserved_scope scope,
				 uint32_t uid)
{
	const struct reservations *all = p->reservations;
	for (uint32_t slot = 0; slot < all->end; slot++) {
		const struct reservation *r = &all->slots[slot];
		if (!r->key.data || r->delegation || r->uid == uid ||
		    !(scope == BELOW_KEY ? key_is_below(r->key, key) : span_equal(r->key, key)))
			continue;
		if (plan_slot_is_live(p, slot))
			return true;
	}
	return false;
}

void plan_unreserve(struct plan *p, struct span key)
{
	uint32_t slot = reservations_find(p->reservations, key, 0);
	for (; slot < RESERVATIONS_MAX; slot = reservations_find(p->reservations, key, slot + 1))
		writer_u32(&p->unreserved, slot);
}

/* Returns the slot of the reservation c->reserve.id, or RESERVATIONS_MAX if there is none. */
static uint32_t own_slot(const struct plan *p, const struct command *c)
{
	const struct reservations *all = p->reservations;
	for (uint32_t slot = 0; c->reserve.id != 0 && slot < all->end; slot++)
		if (all->slots[slot].key.data && reservation_is_own(&all->slots[slot], c))
			return slot;
	return RESERVATIONS_MAX;
}

bool plan_unreserve_own(struct plan *p, const struct command *c)
{
	uint32_t slot = own_slot(p, c);
	if (slot < RESERVATIONS_MAX)
		writer_u32(&p->unreserved, slot);
	return slot < RESERVATIONS_MAX;
}

/* Returns how much weight a rename may add to the reservations. Half of the table stays free, so
 * that no user can fill it by renames. */
static uint32_t rename_weight_max(const struct plan *p)
{
	const struct reservations *all = p->reservations;
	uint32_t room = p->before_format_5 ? 0 : RESERVATIONS_MAX / 2;
	for (uint32_t slot = 0; slot < all->end; slot++)
		if (all->slots[slot].key.data && plan_slot_is_live(p, slot))
			room -= MIN(room, reserve_weight(p, all->slots[slot].key.size));
	return room;
}

/* Plans to move a name that open(O_EXCL) has reserved, because its directory `from` is renamed to
 * `to`. The reservation ends instead if the new path is too long, or adds more weight than is left
 * in `room`. */
static void move_reservation(struct plan *p, uint32_t slot, struct span from, struct span to,
			     uint32_t *room)
{
	struct span key = p->reservations->slots[slot].key;
	size_t rest = key.size - from.size;
	uint32_t weight = reserve_weight(p, to.size + rest);
	uint32_t more = weight - MIN(weight, reserve_weight(p, key.size));
	if (to.size + rest > MVCC_KEY_MAX || more > (plan_slot_is_live(p, slot) ? *room : 0)) {
		writer_u32(&p->unreserved, slot);
		return;
	}
	*room -= more;
	writer_u32(&p->reserved_moves, slot);
	writer_u32(&p->reserved_moves, (uint32_t)(to.size + rest));
	writer_raw(&p->reserved_moves, to.data, to.size);
	writer_raw(&p->reserved_moves, (const char *)key.data + from.size, rest);
}

void plan_move_reserved(struct plan *p, struct span from, struct span to)
{
	const struct reservations *all = p->reservations;
	uint32_t room = rename_weight_max(p);
	for (uint32_t slot = 0; slot < all->end; slot++) {
		struct span key = all->slots[slot].key;
		if (!key.data)
			continue;
		if (key_is_below(key, from))
			move_reservation(p, slot, from, to, &room);
		else if (key_is_below(key, to) && p->swap)
			move_reservation(p, slot, to, from, &room);
		/* The reserved name lies in a directory that this rename replaces, or that was
		 * removed earlier. So the reservation ends. */
		else if (key_is_below(key, to))
			writer_u32(&p->unreserved, slot);
	}
}

void plan_commit_reserved(struct plan *p)
{
	struct reader ended = reader_over(p->unreserved.data, p->unreserved.size);
	while (reader_left(&ended) > 0)
		reservations_drop(p->reservations, p->m, reader_u32(&ended));
	struct reader moves = reader_over(p->reserved_moves.data, p->reserved_moves.size);
	while (reader_left(&moves) > 0) {
		uint32_t slot = reader_u32(&moves);
		reservations_move(p->reservations, p->m, slot, reader_bytes(&moves, MVCC_KEY_MAX));
	}
	ASSERT(reader_done(&moves));
	if (p->renewed)
		reservations_renew(p->reservations, p->m,
				   (uint32_t)(p->renewed - p->reservations->slots), p->time_ns,
				   p->bequeaths);
	if (p->reserve)
		reservations_add(p->reservations, p->m, p->reserve, &p->reserved_file,
				 p->reserve->type == COMMAND_DELEGATE ? p->delegation_ns
								      : p->time_ns);
}

/* Plans to drop all expired reservations of file names. Returns true if the user may then add a
 * reservation that counts `more` times towards the table's limit. */
static bool sweep_reservations(struct plan *p, uint32_t uid, uint32_t more)
{
	const struct reservations *all = p->reservations;
	uint32_t left = 0, own = 0;
	for (uint32_t slot = 0; slot < all->end; slot++) {
		if (!all->slots[slot].key.data)
			continue;
		if (plan_slot_is_live(p, slot)) {
			uint32_t counts = reserve_weight(p, all->slots[slot].key.size);
			left += counts;
			own += all->slots[slot].uid == uid ? counts : 0;
		} else {
			writer_u32(&p->unreserved, slot);
		}
	}
	return user_share_allows(uid, own, left, RESERVATIONS_MAX, more);
}

int plan_add_reservation(struct plan *p, const struct command *c)
{
	ASSERT(!p->reserve);
	uint32_t count = p->reservations->count;
	uint32_t most = count * reserve_weight(p, MVCC_KEY_MAX),
		 more = reserve_weight(p, c->key.size);
	/* Skip the scan if the share suffices even in the worst case, in which all reservations are
	 * this user's and have the longest paths. */
	bool roomy = user_share_allows(c->uid, most, most, RESERVATIONS_MAX, more);
	if ((!roomy || (count > 0 && count % SWEEP_EVERY == 0)) &&
	    !sweep_reservations(p, c->uid, more))
		return -EBUSY;
	p->reserve = c;
	return 0;
}

/* Builds the record of the file that a RESERVE announces. It has no set-ID bits, because another
 * user's content can get into that file. */
static struct record announced_record(const struct command *c, const struct record *dir,
				      struct writer *xattrs)
{
	struct record r = {.ino = c->reserve.ino,
			   .mode = S_IFREG | (c->mode & 01777),
			   .uid = c->uid,
			   .gid = dir->mode & S_ISGID ? dir->gid : c->gid};
	acl_inherit(dir->xattrs, (uint32_t)c->create.umask, &r.mode, xattrs);
	r.xattrs = span_of_writer(xattrs);
	return r;
}

/* Builds the record of the empty file that `r` announces in `dir`, with its xattrs in `xattrs`. The
 * reservation has only a checksum of the ACL, so this fails if the default ACL has changed. */
int reserved_record(const struct reservation *r, const struct record *dir, struct record *out,
		    struct writer *xattrs)
{
	const struct permissions *file = &r->file;
	*out = (struct record){
		.ino = file->ino, .mode = file->mode, .uid = file->uid, .gid = file->gid};
	if (file->acl_crc != 0)
		acl_inherit(dir->xattrs, 0, &out->mode, xattrs);
	out->xattrs = span_of_writer(xattrs);
	const struct permissions now = permissions_of(out);
	return permissions_equal(&now, file) ? 0 : -EACCES;
}

/* Checks an open without O_EXCL of a name that another caller has reserved, as its WRITE will be
 * checked. Returns -EEXIST if the caller may write into the reserved file, and otherwise
 * -EACCES. */
static int check_later_creator(struct plan *p, const struct command *c, const struct reservation *r)
{
	struct writer xattrs[2] = {0};
	struct record there;
	struct change *dir;
	int err = plan_parent(p, c->key, &dir);
	if (err < 0)
		return err;
	const struct record made = announced_record(c, &dir->record, &xattrs[0]);
	bool may = reserved_record(r, &dir->record, &there, &xattrs[1]) == 0 &&
		   merge_check(c, &dir->record, &there, &made) == 0;
	writer_free(&xattrs[0]);
	writer_free(&xattrs[1]);
	return may ? -EEXIST : -EACCES;
}

/* Plans to reserve a free name, and notes the permissions that its file will have. */
static int plan_reservation(struct plan *p, const struct command *c)
{
	const struct reservation *first = plan_reserved(p, c, c->key);
	struct writer xattrs = {0};
	struct change *at;
	struct change *parent;
	if (first && first->file.ino != 0 && c->reserve.flags & RESERVE_MERGES)
		return check_later_creator(p, c, first);
	int err = name_check_available(p, c, &parent, &at);
	if (err < 0)
		return err;
	if (c->reserve.ino != 0) { /* Older commands do not describe their file. */
		const struct record file = announced_record(c, &parent->record, &xattrs);
		p->reserved_file = permissions_of(&file);
		writer_free(&xattrs);
	}
	plan_unreserve(p, c->key);
	return plan_add_reservation(p, c);
}

/* Renews the caller's reservation, unless it has expired: another caller may have the name now. */
static int plan_renewal(struct plan *p, const struct command *c)
{
	uint32_t slot = own_slot(p, c);
	if (slot == RESERVATIONS_MAX || !plan_slot_is_live(p, slot))
		return -ENOENT;
	p->renewed = &p->reservations->slots[slot];
	p->bequeaths = c->reserve.flags & RESERVE_BEQUEATHS; /* It will survive a restart. */
	return 0;
}

int apply_reserve(struct plan *p, const struct command *c)
{
	if (c->key.size > 0)
		return plan_reservation(p, c);
	if (c->reserve.flags & RESERVE_RENEWS)
		return plan_renewal(p, c);
	return plan_unreserve_own(p, c) ? 0 : -ENOENT;
}
