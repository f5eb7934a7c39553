/* message.h: the messages that follow the handshake of a join. message.c has their formats. */
#ifndef TALLY_EXT_SETUP_JOIN_MESSAGE_H
#define TALLY_EXT_SETUP_JOIN_MESSAGE_H

#include "base/secret.h"
#include "store/config.h"

#include <limits.h>

#define JOIN_WHY_BYTES 512
#define JOIN_OPTIONS_BYTES 4096
#define JOIN_MESSAGE_MAX (SECRET_FILE_MAX + (32u << 10))

/* The new machine asks to become a learner. */
struct admit_request {
	struct store_member who;
	/* The name of the dead member that the joining machine replaces, or an empty string. */
	char replaces[STORE_NAME_MAX];
};

/* A member's answer to a request to join. If `refusal` is set, the other fields are empty. */
struct admit_reply {
	char refusal[JOIN_WHY_BYTES]; /* One line that says why the machine was not admitted. */
	/* The cluster's secret key, as stored in its file. The bytes are borrowed. */
	struct span secret;
	char mountpoint[PATH_MAX]; /* The cluster's mount point, or empty if it is unknown. */
	char options[JOIN_OPTIONS_BYTES]; /* The mount options for the new node. */
	/* The voters, in the form of cluster=. A mirror gets the value of mirror= instead. */
	char voters[JOIN_OPTIONS_BYTES];
	uint64_t cluster_id; /* The cluster's id. Only a mirror gets it. */
};

/* The joining machine's last message is one of these bytes. It tells the member whether the new
 * node has started. */
enum admit_outcome {
	/* The new node has started, so it stays in the cluster as a learner. */
	ADMIT_KEEP = 1,
	ADMIT_UNDO = 2 /* The set-up has failed. The member removes the learner, and replies. */
};

/* The decode functions return -EBADMSG for a malformed message. */
void admit_request_encode(struct writer *w, const struct admit_request *q);
int admit_request_decode(struct span bytes, struct admit_request *out);
void admit_reply_encode(struct writer *w, const struct admit_reply *a);
int admit_reply_decode(struct span bytes, struct admit_reply *out);

#endif
