/* set_aside.h: decides what happens to a damaged or outdated log and store, when the node fetches a
 * copy from the other members. Private to store/.
 *
 * All members run the same code on the same data, so all may give their data up at once, by the
 * same mistake. Nothing here therefore assumes that another copy exists:
 *
 * 1. Damaged data stays in place while the node waits for admission, without a vote. A corrected
 *    program simply starts on it. Data that was rolled back must never vote again, and is set aside
 *    at once.
 * 2. The member that admits the node says whether its history has the old data's last change. If
 *    so, that data is *replaceable*, and is deleted once the node has caught up.
 * 3. Otherwise it is kept until the operator deletes it. So is the data of an only voter.
 *
 * Functions that return an int give 0 or a negative errno. */
#ifndef TALLY_STORE_RECOVERY_SET_ASIDE_H
#define TALLY_STORE_RECOVERY_SET_ASIDE_H

#include "store/members/identity.h"

/* Sets the log and the store aside, and logs that. */
int set_aside_data(const char *data);

enum old_data_place { OLD_DATA_IN_PLACE, OLD_DATA_ASIDE };
/* Finds the last change of files in the old data. `me` is the identity under which it was written.
 * Nothing is changed. */
struct last_change set_aside_last_change(const struct identity *me, const char *data,
					 enum old_data_place place);

/* Takes step 2 or 3 for the data that was set aside, if there is any. Call it just before DATA/node
 * changes from the identity `was` to `admitted`. */
int set_aside_judge(const struct identity *was, const struct identity *admitted, const char *data);

/* Takes back the log and the store, if version 0.9.0 or an earlier one has set them aside as
 * truncated although they are sound, and the node has not been admitted since. */
int set_aside_take_back(const struct identity *me, const char *data);

#endif
