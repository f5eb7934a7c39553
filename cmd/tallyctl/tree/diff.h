/* diff.h: prints and compares single files of the cluster, for the commands in history/. A function
 * that returns an int returns an enum ctl_exit, and has printed any error. */
#ifndef TALLY_CMD_TALLYCTL_TREE_DIFF_H
#define TALLY_CMD_TALLYCTL_TREE_DIFF_H

#include "cmd/tallyctl/tree/prefetch.h"
#include "store/history/change.h"

#include <stdio.h>

/* Lines are compared only in files within these limits. Any user can write such a file, and each of
 * its lines costs about 100 bytes of memory. */
#define DIFF_TEXT_BYTES_MAX (16u << 20)
#define DIFF_TEXT_LINES_MAX 2000000u

/* Returns true if the content is within those limits. */
bool diff_can_compare(const struct writer *content);
/* Returns true if it also has no NUL byte. */
bool diff_is_text(const struct writer *content);

/* Prints a change as `tallyctl diff` does, but under the name `shown`. */
void diff_print_change(const struct name_change *c, struct span shown);
/* Prints the changed lines of a change. Unless `p` is NULL, it may have the two versions. */
int diff_print_change_lines(struct ctl *ctl, const struct name_change *c, struct prefetch *p);
/* Announces the versions that diff_print_change_lines will read. */
void diff_expect_change(const struct name_change *c, struct prefetch *p);
/* Prints a unified diff of two texts. Its two header lines have `name`, a tab and a label. A side
 * without a label does not exist, which patch(1) expects as /dev/null. */
void diff_print_lines(struct span name, const char *const labels[SIDES],
		      const struct writer texts[SIDES]);
/* Does the same for any change of a name, so that patch(1) and git apply can repeat it. `modes` has
 * each side's st_mode, or 0 if it does not exist. The text of a symlink is its target. */
void diff_print_patch(struct span name, const char *const labels[SIDES],
		      const uint32_t modes[SIDES], const struct writer texts[SIDES]);
/* Returns a change as `tallyctl diff` prints it in JSON. */
json_t *diff_change_json(const struct name_change *c);
/* Stores a file's st_mode in the fields "type" and "mode" of a JSON object. */
void diff_set_mode(json_t *object, uint32_t mode);
/* Appends the content that a file had at a revision to `to`. */
int diff_download(struct ctl *ctl, struct span key, uint64_t revision, struct writer *to);
/* Does the same through `p`, which may be NULL. */
int diff_download_with(struct ctl *ctl, struct prefetch *p, struct span key, uint64_t revision,
		       struct writer *to);

#endif
