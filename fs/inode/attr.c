/* attr.c: converts file attributes between the kernel's and the store's formats, and merges pending
 * changes of them (struct attr_change). A chown clears set-ID bits, as on any file system. */
#include "fs/inode/attr.h"

#include "base/assertion.h"
#include "store/owners/id_map.h"

#include <fuse_lowlevel.h>

#define INO_SYNTHETIC (UINT64_C(1) << 63) /* Flags numbers that no stored file has. */
#define BLOCK_BYTES 4096

struct timespec attr_time(int64_t ns)
{
	struct timespec ts = {.tv_sec = ns / 1000000000, .tv_nsec = ns % 1000000000};

	if (ts.tv_nsec < 0) {
		ts.tv_nsec += 1000000000;
		ts.tv_sec--;
	}
	return ts;
}

int64_t attr_time_ns(struct timespec t)
{
	int64_t ns;

	if (__builtin_mul_overflow((int64_t)t.tv_sec, INT64_C(1000000000), &ns) ||
	    __builtin_add_overflow(ns, t.tv_nsec, &ns))
		return t.tv_sec < 0 ? INT64_MIN : INT64_MAX;
	return ns;
}

/* Returns st_ino: `ino` itself at present (`rev` 0), or else a hash of both numbers. */
uint64_t attr_ino(uint64_t ino, uint64_t rev)
{
	if (!rev)
		return ino;
	uint64_t mixed = (ino ^ rev * 0x9e3779b97f4a7c15u) * 0xff51afd7ed558ccdu;
	return INO_SYNTHETIC | (mixed ^ mixed >> 32);
}

void attr_from_record(const struct record *r, uint64_t rev, struct stat *st)
{
	*st = (struct stat){
		.st_ino = attr_ino(r->ino, rev),
		.st_mode = r->mode,
		.st_nlink = r->nlink,
		.st_uid = r->uid,
		.st_gid = r->gid,
		.st_rdev = (dev_t)r->rdev,
		.st_size = (off_t)r->size,
		.st_blksize = BLOCK_BYTES,
		.st_blocks = (blkcnt_t)((r->size + 511) / 512),
		.st_atim = attr_time(r->atime_ns),
		.st_mtim = attr_time(r->mtime_ns),
		.st_ctim = attr_time(r->ctime_ns),
	};
}

void attr_synthetic(uint64_t number, mode_t mode, struct stat *st)
{
	*st = (struct stat){
		.st_ino = INO_SYNTHETIC | number,
		.st_mode = mode,
		.st_nlink = S_ISDIR(mode) ? 2 : 1,
		.st_blksize = BLOCK_BYTES,
	};
}

struct attr_change attr_change_from(const struct stat *attr, int to_set)
{
	struct attr_change a = {
		.mode = attr->st_mode & 07777, .uid = attr->st_uid, .gid = attr->st_gid};

	a.mask |= to_set & FUSE_SET_ATTR_MODE ? SET_MODE : 0;
	a.mask |= to_set & FUSE_SET_ATTR_UID ? SET_UID : 0;
	a.mask |= to_set & FUSE_SET_ATTR_GID ? SET_GID : 0;
	if (to_set & FUSE_SET_ATTR_ATIME)
		a.mask |= to_set & FUSE_SET_ATTR_ATIME_NOW ? SET_ATIME_NOW : SET_ATIME;
	if (to_set & FUSE_SET_ATTR_MTIME)
		a.mask |= to_set & FUSE_SET_ATTR_MTIME_NOW ? SET_MTIME_NOW : SET_MTIME;
	a.atime_ns = attr_time_ns(attr->st_atim);
	a.mtime_ns = attr_time_ns(attr->st_mtim);
	return a;
}

void attr_change_resolve(struct attr_change *a, int64_t now_ns)
{
	if (a->mask & SET_ATIME_NOW)
		a->atime_ns = now_ns;
	if (a->mask & SET_MTIME_NOW)
		a->mtime_ns = now_ns;
	a->mask |= (a->mask & SET_ATIME_NOW ? SET_ATIME : 0) |
		   (a->mask & SET_MTIME_NOW ? SET_MTIME : 0);
	a->mask &= ~(uint32_t)(SET_ATIME_NOW | SET_MTIME_NOW);
}

void attr_change_merge(struct attr_change *into, const struct attr_change *later)
{
	if (later->mask & (SET_UID | SET_GID))
		into->mode = mode_without_privileges(into->mode);
	if (later->mask & SET_MODE)
		into->mode = later->mode;
	if (later->mask & SET_UID)
		into->uid = later->uid;
	if (later->mask & SET_GID)
		into->gid = later->gid;
	if (later->mask & SET_ATIME)
		into->atime_ns = later->atime_ns;
	if (later->mask & SET_MTIME)
		into->mtime_ns = later->mtime_ns;
	into->mask |= later->mask;
	if (!into->setter) {
		into->setter = later->setter;
		into->cached = later->cached;
	}
}

void attr_change_show(const struct attr_change *a, struct stat *st)
{
	ASSERT(!(a->mask & (SET_ATIME_NOW | SET_MTIME_NOW)));
	if (a->mask & SET_UID)
		st->st_uid = a->uid;
	if (a->mask & SET_GID)
		st->st_gid = a->gid;
	if (a->mask & (SET_UID | SET_GID) && !S_ISDIR(st->st_mode))
		st->st_mode = mode_without_privileges(st->st_mode);
	if (a->mask & SET_MODE)
		st->st_mode = (st->st_mode & S_IFMT) | (a->mode & 07777);
	if (a->mask & SET_ATIME)
		st->st_atim = attr_time(a->atime_ns);
	if (a->mask & SET_MTIME)
		st->st_mtim = attr_time(a->mtime_ns);
}

void attr_change_subtract(struct attr_change *pending, const struct attr_change *set)
{
	uint32_t same = (pending->mode == set->mode ? SET_MODE : 0) |
			(pending->uid == set->uid ? SET_UID : 0) |
			(pending->gid == set->gid ? SET_GID : 0) |
			(pending->atime_ns == set->atime_ns ? SET_ATIME : 0) |
			(pending->mtime_ns == set->mtime_ns ? SET_MTIME : 0);

	pending->mask &= ~(set->mask & same);
	if (!pending->mask)
		*pending = (struct attr_change){0};
}

void attr_change_command(const struct attr_change *a, struct command *c)
{
	ASSERT(!(a->mask & SET_SIZE));
	c->set.mask = a->mask;
	c->set.uid = a->uid;
	c->set.gid = a->gid;
	c->set.atime_ns = a->atime_ns;
	c->set.mtime_ns = a->mtime_ns;
	if (a->mask & SET_MODE)
		c->mode = (c->mode & S_IFMT) | (a->mode & 07777);
}

struct stat attr_for_kernel(const struct stat *st)
{
	struct stat local = *st;

	local.st_uid = uid_to_local(st->st_uid);
	local.st_gid = gid_to_local(st->st_gid);
	return local;
}
