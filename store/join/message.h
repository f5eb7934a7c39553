/* message.h: the messages that follow the handshake of a join. message.c has their formats. */
#ifndef TALLY_STORE_JOIN_MESSAGE_H
#define TALLY_STORE_JOIN_MESSAGE_H

#include "base/secret.h"
#include "store/config.h"

#include <limits.h>

#define JOIN_WHY_BYTES 512
#define JOIN_OPTIONS_BYTES 4096
#define JOIN_MESSAGE_MAX (SECRET_FILE_MAX + (32u << 10))

/* The new machine asks to become a learner. */
struct admit_request {
	struct store_member who;
	char replaces[STORE_NAME_MAX]; /* The name of a member that is gone, or an empty string. */
};

/* The member's answer. The other fields are empty if `refusal` is not. */
struct admit_reply {
	char refusal[JOIN_WHY_BYTES]; /* One line that says why the machine was not admitted. */
	struct span key;              /* The content of the key file. The bytes are borrowed. */
	char mountpoint[PATH_MAX];    /* The cluster's mount point, or empty if it is unknown. */
	char options[JOIN_OPTIONS_BYTES]; /* The mount options for the new node. */
	char voters[JOIN_OPTIONS_BYTES];  /* The voters, in the form of cluster=. */
};

/* The last message of the new machine is one byte. */
enum admit_outcome {
	ADMIT_KEEP = 1, /* The new node serves, so its learner stays. */
	ADMIT_UNDO = 2  /* The set-up has failed. The member removes the learner, and replies. */
};

/* The decode functions return -EBADMSG for a malformed message. */
void admit_request_encode(struct writer *w, const struct admit_request *q);
int admit_request_decode(struct span bytes, struct admit_request *out);
void admit_reply_encode(struct writer *w, const struct admit_reply *a);
int admit_reply_decode(struct span bytes, struct admit_reply *out);

#endif
