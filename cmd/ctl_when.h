/* ctl_when.h: the arguments of commands that work on the past: a revision or a time, and the path of a tree.
 * Functions that return an int return an enum ctl_exit, and have said what is wrong. */
#ifndef TALLY_CMD_CTL_WHEN_H
#define TALLY_CMD_CTL_WHEN_H

#include "cmd/ctl.h"

struct when {
	uint64_t revision; /* 0: it is a time */
	int64_t time_ns;   /* 0: it is a revision, or the present */
};

/* "120", "2026-11-22T10:00:00Z", "2026-11-22" (at 00:00 UTC), "10m" (so long ago) or "now". */
bool when_parse(const char *text, struct when *out);
/* The revision that an argument names. It can be read. */
int when_resolve(struct ctl *ctl, const char *text, uint64_t *revision);
/* The key of a tree, borrowed from `text`: without "./" before it or slashes behind. "/" and "." give the empty key of the root. */
int ctl_tree_path(const char *text, struct span *out);

#endif
