/* mirror.h: the subcommands of `tallyctl mirror`, and what other commands ask about mirrors. A
 * function that returns an int returns an enum ctl_exit, and has printed any error. */
#ifndef TALLY_EXT_MIRROR_CTL_MIRROR_H
#define TALLY_EXT_MIRROR_CTL_MIRROR_H

#include "cmd/tallyctl/ctl.h"

int ctl_mirror_key(struct ctl *ctl);
int ctl_mirror_revoke(struct ctl *ctl);
int ctl_mirror_reset(struct ctl *ctl);

/* Asks the node to make a key for `label` and the paths of --only, and to record the label. If
 * `ttl_s` is not 0, the node makes a token for that key instead. The result is in call->response.
 * The caller must always call client_call_done. */
int mirror_issue(struct ctl *ctl, const char *label, uint64_t ttl_s, struct client_call *call);

/* Resets the mirror, and waits until it follows an upstream again. *now gets its last status. */
struct mirror_poll;
int mirror_reset_and_wait(struct ctl *ctl, struct mirror_poll *now);
int ctl_mirror_forget(struct ctl *ctl);

#endif
