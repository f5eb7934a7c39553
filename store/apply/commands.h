/* commands.h: one planning function for each type of command. Private to store/apply/.
 *
 * Each function validates its command, and records the effects in the plan. It returns 0 or a
 * negative errno, and changes nothing but the plan. After an error, the caller drops the plan. */
#ifndef TALLY_STORE_APPLY_COMMANDS_H
#define TALLY_STORE_APPLY_COMMANDS_H

#include "store/apply/plan.h"

int apply_write(struct plan *p, const struct command *c);
int apply_mkdir(struct plan *p, const struct command *c);
int apply_rmdir(struct plan *p, const struct command *c);
int apply_unlink(struct plan *p, const struct command *c);
int apply_rename(struct plan *p, const struct command *c);
int apply_link(struct plan *p, const struct command *c);
int apply_symlink(struct plan *p, const struct command *c);
int apply_mknod(struct plan *p, const struct command *c);
int apply_setattr(struct plan *p, const struct command *c);
int apply_setxattr(struct plan *p, const struct command *c);
int apply_removexattr(struct plan *p, const struct command *c);
int apply_put(struct plan *p, const struct command *c);
int apply_leased_file(struct plan *p, const struct command *c);
/* Plans a client's delete of a file or directory. p->done counts the deleted keys. */
int apply_delete(struct plan *p, const struct command *c);
/* Reserves the name c->key. With an empty key, renews or releases the caller's reservation. */
int apply_reserve(struct plan *p, const struct command *c);
int apply_delegate(struct plan *p, const struct command *c);
/* Returns the time by which delegations expire when `c` is applied. */
int64_t delegation_time(const struct plan *p, const struct command *c);
/* Returns true if `c` must be skipped because of a delegation. Call it before planning. */
bool delegation_blocks(struct plan *p, const struct command *c);
int apply_lease_grant(struct plan *p, const struct command *c);
int apply_lease_revoke(struct plan *p, const struct command *c);
/* Plans to renew a lease, and returns its TTL in p->done. */
int apply_lease_keepalive(struct plan *p, const struct command *c);
/* Fails if the revision is in the future, already compacted, or past one that a publish needs. */
int apply_compact(struct plan *p, const struct command *c);
int apply_cut(struct plan *p, const struct command *c);
/* Fails with -ENOSPC if the table has no space for the new names. */
int apply_accounts(struct plan *p, const struct command *c);
int apply_convert_owners(struct plan *p, const struct command *c);
/* Decodes one step of a publish, rollback or undo, and calls the function that plans it. */
int apply_draft(struct plan *p, const struct command *c);
/* Returns true if the key is reserved for the definitions of copies when `c` is applied. */
bool plan_protects_key(const struct plan *p, const struct command *c, struct span key);
/* Returns -EPERM if the plan touches such a key, unless it stores definitions or renames a foreign
 * directory of that name (definitions_dir_is_foreign). */
int plan_check_definitions(struct plan *p, const struct command *c);
int apply_hold_end(struct plan *p, const struct command *c);
int apply_numbers(struct plan *p, const struct command *c);
/* Grants or queues a lock, and sets p->done if granted. Returns -EIO if its lease is gone. */
int apply_lock(struct plan *p, const struct command *c);
int apply_unlock(struct plan *p, const struct command *c);
int apply_lock_cancel(struct plan *p, const struct command *c);

/* Gives a command the paths that its names have now, in the directories `dir_ino` and
 * `dir2_ino`. `paths` receives the bytes. A key stays as it is if its directory is gone, or if the
 * path would be too long. name_check_dirs then refuses the command. */
void name_resolve_dirs(struct mvcc *m, struct command *c, char paths[2][MVCC_KEY_MAX + 1]);
/* Returns -ESTALE if a parent directory in the command's paths has been replaced since the caller
 * looked it up, which shows in its inode number. This is the first check of every command. */
int name_check_dirs(struct plan *p, const struct command *c);
/* Returns -ECANCELED unless the condition in c->checks holds, or -EISDIR for a directory. */
int name_check_unchanged(struct plan *p, const struct command *c);
/* Checks the permissions of the user who made the command. Call it after name_check_dirs. Returns
 * 0, -EACCES or -EPERM. The command may carry only some of the user's groups. If the answer depends
 * on the others, returns -ESTALE, or -EAGAIN for a WRITE. */
int rights_check(struct plan *p, const struct command *c);
/* Returns true if the command's caller may act as the owner of the file `r`. */
bool rights_may_own(const struct command *c, const struct record *r);
/* Returns true if the command's caller may set the set-group-ID bit of the file `r`. */
bool rights_may_setgid(const struct command *c, const struct record *r);
/* Checks whether the new file `made` may be written into `at`, which another machine has created
 * under the same name, and narrows its mode if needed. Returns -EEXIST if that is unsafe, -EISDIR,
 * or -EAGAIN if the command must be resent with all of the caller's groups. */
int merge_plan(struct plan *p, const struct command *c, struct change *at,
	       const struct record *made);
/* Like merge_plan, but only checks. `there` is the existing file, and `dir` its directory. */
int merge_check(const struct command *c, const struct record *dir, const struct record *there,
		const struct record *made);
/* Builds the record of the empty file for which `r` reserves a name in `dir`. Its xattrs go to the
 * empty `xattrs`. Returns -EACCES if the directory no longer gives the file its ACL. */
int reserved_record(const struct reservation *r, const struct record *dir, struct record *out,
		    struct writer *xattrs);
/* Returns the reservation of another caller into whose file the WRITE must merge, or NULL. */
const struct reservation *write_joins(struct plan *p, const struct command *c);
/* Returns true if the WRITE identifies its file by inode number, not by key. */
bool write_by_ino(const struct command *c);
/* Returns how many bytes other writers have appended since the revision c->write.base. Returns 0 if
 * they also rewrote the file, or if the path now names another file. */
uint64_t write_appended_since(const struct command *c, const struct record *r);
/* Checks that c->key can be created, and returns the plan's entries for it and its parent. Returns
 * -EEXIST if it exists or another caller has reserved it with open(O_EXCL), and -ENOENT or -ENOTDIR
 * for a bad parent. */
int name_check_available(struct plan *p, const struct command *c, struct change **parent,
			 struct change **at);
/* Enforces the sticky bit of `parent`. Returns -EPERM unless the caller is root, or owns the
 * file or the directory. */
int name_removable(const struct command *c, const struct change *parent, const struct change *at);
/* A key of etcd's API can be stored under a plain or an escaped file name
 * (ext/etcd/README.md). Returns -EEXIST if the planned changes make both exist. Returns
 * -EINVAL if they rename a directory that holds a part of a long escaped name. */
int spelling_check(struct plan *p, const struct command *c);
/* A directory that a put of etcd's API has created counts its entries, so that it can be removed
 * when empty. This adds `entries` to that count, and ignores other directories. */
void implicit_count(struct change *dir, int entries);
/* Plans to remove the directories below `root` that puts of etcd's API have created, and that this
 * command leaves empty. */
int implicit_prune(struct plan *p, struct span root);
/* Copies the attributes that `mask` selects from the command to the record, except SET_SIZE. */
void attr_set(struct plan *p, const struct command *c, uint32_t mask, struct change *at);
/* Clears the set-ID bits that Linux clears when the command's caller writes or chowns the file. */
void attr_drop_privileges(const struct command *c, struct record *r);
/* Returns 0 for a regular file, -EISDIR for a directory, and -EINVAL for other file types. */
int regular_only(const struct record *r);
/* Updates a record whose content has changed. Sets the mtime, and clears the set-ID bits unless
 * the writer is root. */
void content_changed(const struct command *c, struct record *r);
/* Reads the chunks in which a large write arrived over several log entries, and concatenates them
 * if needed. *out is valid until the command ends. Returns -EIO if a chunk is missing. */
int staged_join(struct plan *p, const struct command *c, struct span *out);

struct apply;
/* Returns the state machine's plan, for import.c. */
struct plan *apply_plan(struct apply *a);

#endif
