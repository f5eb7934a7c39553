/* place.h: the load's calls on directories. A place is a directory that a program holds on one
 * machine. Each directory has a file "id" with its number, by which programs recognize it. */
#ifndef TALLY_TESTS_CLUSTER_MODEL_PLACE_H
#define TALLY_TESTS_CLUSTER_MODEL_PLACE_H

#include "tests/cluster/model/history.h"

struct place {
	int machine;
	int epoch; /* The machine's epoch (stage.h) before the directory was opened. */
	int directory;
	int fd; /* A descriptor of the directory, or AT_FDCWD. */
};

/* Makes the round's directories. Fails the running test on errors. */
void places_make(void);

/* Opens the directory that is in this slot now. Returns false if that fails. */
bool place_enter(struct place *p, int machine, int slot);
/* Makes the place the working directory, and closes its descriptor. */
void place_make_current(struct place *p);
/* Asks the directory for its number once more, and lets go of it. */
void place_leave(struct place *p);
/* Returns false once the mount of the place has been told to end. A kept mount never is. */
bool place_is_served(const struct place *p);
/* Ends a call that was made in this place. A negative `result` stands for errno. Returns true if
 * the call succeeded. */
bool place_end_call(const struct place *p, struct call *c, long result);

/* Opens the file "id" of a slot by its whole path. */
void slot_look_up(int machine, int slot);
/* Renames a slot to the free one, or exchanges two. */
void slot_rename(int machine);

#endif
