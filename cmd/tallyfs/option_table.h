/* option_table.h: the table that describes each mount option of tallyfs. The generic options of
 * mount(8) are in options.c. */
#ifndef TALLY_CMD_TALLYFS_OPTION_TABLE_H
#define TALLY_CMD_TALLYFS_OPTION_TABLE_H

#include "cmd/tallyfs/options.h"

enum option_flag {
	/* `tallyctl join` copies the option to a new machine. This suits no option that has a name,
	 * an address or a path of one machine. */
	OPTION_INHERITED = 1,
	OPTION_REMOUNTS = 2, /* A remount may differ from the running daemon in this option. */
	OPTION_CONTEXT = 4,  /* The field is an SELinux context, which the kernel gets. */
};

struct option_rule {
	const char *name;
	/* The option's kind. It parses `value`, which is NULL if there is no '=', and stores it in
	 * `o`. Returns 0, or -EINVAL with one line in `why`. */
	int (*set)(struct options *o, const struct option_rule *r, const char *value,
		   struct error *why);
	/* The place of the option's field in struct options. The size is 0 if `set` stores several
	 * fields. */
	size_t offset, size;
	unsigned flags;     /* The bits of enum option_flag. */
	const char *preset; /* The default as a user would write it, or NULL for a zeroed field. */
	uint16_t port;      /* The default port of an address, or 0 if the port is required. */
	const char *value;  /* What a shell offers as the value (completion_begin), or NULL. */
};

/* The last row has no name. */
extern const struct option_rule option_table[];

/* Returns the row with this name, or NULL. */
const struct option_rule *option_find(const char *name);
bool option_takes_value(const struct option_rule *r);
/* Writes "option NAME: WHAT" into `why`, and returns -EINVAL. */
int option_reject(struct error *why, const char *name, const char *what);
/* Copies a value that must be neither empty nor too long. Returns 0, or does option_reject. */
int option_copy_text(char *to, size_t to_size, const char *name, const char *value,
		     struct error *why);

#endif
