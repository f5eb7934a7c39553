/* paste.h: makes a suggested command reach the node that this process talks to. On a machine with
 * two mounts, a bare `tallyctl undo 7` would change the cluster of the working directory. */
#ifndef TALLY_CMD_TALLYCTL_PASTE_H
#define TALLY_CMD_TALLYCTL_PASTE_H

#include <stdbool.h>
#include <stddef.h>

/* Records the values of --endpoints and --secret, which are borrowed and may be NULL. `is_only`
 * tells whether the machine has no other node. It is called only when a command is suggested. */
void paste_set_node(const char *endpoints, const char *secret, bool (*is_only)(const char *data));
/* Returns those options with a blank in front, or "" if the node is this machine's only one. */
const char *paste_node(void);
/* Appends them to each command in a message that finds its node by the working directory. The
 * message may come from a daemon, which can't know how it was reached. Returns `text`. */
char *paste_add_node(char *text, size_t size);

#endif
