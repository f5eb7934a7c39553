/* option_list.h: reads and edits lists of mount options, such as "ro,quota=8G". */
#ifndef TALLY_CMD_LIB_OPTION_LIST_H
#define TALLY_CMD_LIB_OPTION_LIST_H

#include "base/codec.h"

#include <limits.h>

#define NODE_OPTIONS_BYTES 16384
#define OPTION_NOTE_BYTES 200

struct option_item {
	struct span text; /* All of NAME or NAME=VALUE. */
	struct span value;
	char name[64];
};

/* Takes the next option of a list, and advances *at past it. Returns false at the end. As in
 * mount(8), a comma between double quotes belongs to the value. */
bool option_list_take(const char **at, struct option_item *out);
/* Does the same, but terminates the option in place, like strsep(3). Returns NULL at the end. */
char *option_list_next(char **rest);
/* Rewrites a typed list in place, without blanks around its names and values, and with names and
 * keywords in lower case. The functions below expect this form. */
void option_list_normalize(char *list);
/* Returns the name of the first option whose time lacks a unit, or NULL. 0 needs none, and neither
 * does a value that the list `known` has too. */
const char *option_list_find_bare_time(const char *list, const char *known, char value[PATH_MAX]);
/* Returns true if retain= is a number of revisions, and writes a sentence that says so. */
bool option_list_explain_retain(const char *list, char note[OPTION_NOTE_BYTES]);

/* Returns true if a list of mount options has this option. Copies its last value into `value`. */
bool option_list_get(const char *list, const char *name, char value[PATH_MAX]);
bool option_list_has(const char *list, const char *name);
/* Removes each option of this name from a list. */
void option_list_remove(char *list, const char *name);
/* Appends `size` bytes of options to a list of NODE_OPTIONS_BYTES. */
void option_list_append(char *list, const char *options, size_t size);
/* Puts each option of `given` into such a list, in place of another value or of its opposite. A
 * list that has all of them stays as it is. */
void option_list_merge(char *list, const char *given);

#endif
