/* internal.h: the state that the FUSE operations share with the thread `leased`. */
#ifndef TALLY_FS_LEASED_INTERNAL_H
#define TALLY_FS_LEASED_INTERNAL_H

#include "fs/leased/leased_file.h"

#include <limits.h>

struct leased_file {
	struct store_op op; /* The thread's command. It is first, so the callback finds the rest. */
	struct fs *fs;
	/* The COMMAND_LEASED_FILE of the opener, without key and value. These are constant. Its
	 * IDs are this machine's, because the map can change while the file is open. */
	struct command command;
	char name[NAME_MAX + 1];
	pid_t process; /* The opener's process, whose lost locks keep the file from returning. */

	/* The table's lock guards the rest. */
	LIST_ENTRY(leased_file) link;
	struct writer content; /* The result of the last successful write(2), or empty. */
	struct writer writing; /* The content that the write(2) in flight saves, or empty. */
	bool may_have_lease;   /* True from the first write(2) until the lease is revoked. */
	bool is_released;      /* True once no handle refers to this struct. */
	uint8_t in_flight;     /* The type of the command in `op`, or 0. */
	int restore_error;     /* Why the file could not be restored last time, or 0. */
	int logged_error;
	int64_t renew_ns;   /* The time of the next renewal. */
	int64_t check_ns;   /* The time of the next check of the file, or attempt to revoke. */
	int64_t give_up_ns; /* Once the file is closed, the time at which its lease has expired. */
};

struct leased_files {
	pthread_mutex_t lock;
	pthread_cond_t changed;
	LIST_HEAD(, leased_file) all;
	pthread_t thread;
	bool runs;
	int64_t logged_ns;
};

/* Gives `h` a new file for the command `c`, whose key is the name. Returns -ENFILE if the mount has
 * too many for that user. */
int leased_file_add(struct fs *fs, struct handle *h, const struct command *c);
/* Makes the command that saves `content`, with its path in `key`. `thread` is the caller. Returns
 * -EIO after a lost lock, -ENOENT if the directory is gone, or -EEXIST. */
int leased_file_command(const struct leased_file *f, struct span content, pid_t thread,
			char key[INODE_KEY_SIZE], struct command *out);

#endif
