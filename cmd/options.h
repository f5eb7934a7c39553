/* options.h: the command line of tallyfs, checked. An unknown or malformed option is refused by name. docs/guide.md lists the options. */
#ifndef TALLY_CMD_OPTIONS_H
#define TALLY_CMD_OPTIONS_H

#include "store/store.h"

#include <limits.h>

#define OPTIONS_TEXT_MAX 1024

struct options {
	bool foreground;
	bool debug;
	bool help;
	bool version;
	bool nomount;
	bool remount; /* what is mounted is to be changed: ro and the words of mount(8) are all that counts */
	bool read_only;
	bool allow_other;
	bool allow_suid;
	bool allow_dev;
	bool by_mount;     /* The options began with rw or ro, as those of mount(8) always do. */
	bool ignored_suid; /* The option suid was given. It has no effect. */
	bool ignored_dev;  /* The option dev was given. It has no effect. */
	bool acl;
	uint32_t max_threads;
	uint32_t lock_ttl_s;
	int64_t publish_idle_ns; /* 0: off */
	uint32_t max_read;       /* 0: not limited */
	char rev_mark;
	bool inotify;
	char data[PATH_MAX];
	char mountpoint[PATH_MAX];          /* empty with nomount */
	char fsname[PATH_MAX];              /* empty: that of DATA */
	char mount_words[OPTIONS_TEXT_MAX]; /* for mount(8), separated by commas */
	char name[STORE_NAME_MAX];
	char listen[128];      /* empty: from cluster= */
	char client[128];      /* empty: none */
	char metrics[128];     /* empty: none */
	char secret[PATH_MAX]; /* the file; empty: none */
	struct store_config
		store; /* complete but for `data`; its strings are those above, so a copy of the whole does not keep them */
};

/* 0, or -EINVAL and one line in `why`, which names what is wrong. With help or version nothing else is checked. May change the order
 * of argv. Not thread-safe (getopt). */
int options_parse(int argc, char **argv, struct options *out, char *why, size_t why_size);
/* Of mount -o remount, with a command line that options_parse took, and the options of the daemon that runs: -EINVAL, and one line in `why` that names
 * the option, if one would have to change that only a new mount can change. */
int options_check_remount(int argc, char **argv, const struct options *running, char *why,
			  size_t why_size);

#define OPTIONS_WORDS_MAX (OPTIONS_TEXT_MAX + 16)

/* Writes the options for the kernel into `out`, separated by commas. They contain nosuid and
 * nodev, unless allow_suid and allow_dev lift them. A nosuid or nodev that was given stays. */
void options_mount_words(const struct options *o, char out[OPTIONS_WORDS_MAX]);
/* Logs a warning for suid and for dev, if the option was given and has no effect. */
void options_warn_ignored(const struct options *o);

#endif
