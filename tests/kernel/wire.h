/* wire.h: the model's /dev/fuse. It checks that each request gets exactly one reply. */
#ifndef TALLY_TESTS_KERNEL_WIRE_H
#define TALLY_TESTS_KERNEL_WIRE_H

#include "base/codec.h"
#include "tests/kernel/tasks.h"
#include "tests/kernel/trace.h"

#include <linux/fuse.h>

#define PAGE_BYTES 4096

/* The minor versions of the protocol from which the kernel behaves differently. */
enum protocol {
	PROTOCOL_OLDEST = 32,    /* Linux 5.10 */
	PROTOCOL_NO_FLUSH = 35,  /* The daemon can waive the FLUSH of an open file. */
	PROTOCOL_EXPIRE = 38,    /* A notification can expire a dentry without dropping it. */
	PROTOCOL_PRUNE = 45,     /* Linux 6.18 */
	PROTOCOL_ONE_LOOKUP = 46 /* A LOOKUP that has timed out is not repeated. */
};

/* A process with one thread. Its group has the number of its user. */
struct caller {
	char name;
	uint32_t pid;
	uint32_t uid;
	/* If set, this runs before each request, and before the kernel looks at each reply. */
	void (*between)(void);
	/* If set, this learns of each request. */
	void (*sent)(uint32_t opcode);
};

struct message {
	uint32_t opcode;
	const char *label;
	uint64_t node;
	struct span body;
	const char *name;
	const char *name2;
	struct span data;
	void *reply;
	size_t reply_size;
};

/* MESSAGE(OPEN, id, BODY(in), REPLY(out)) describes a request. */
#define MESSAGE(op, ...) (&(struct message){.opcode = FUSE_##op, .label = #op, .node = __VA_ARGS__})
#define BODY(object) .body = {&(object), sizeof(object)}
#define REPLY(object) .reply = &(object), .reply_size = sizeof(object)

struct fuse_session;
struct node;

void wire_start(struct fuse_session *session);
void wire_stop(void);
/* Sends a request and waits. Returns the size of the reply, or a negative errno. */
int wire_fetch(const struct caller *c, const struct message *m);
/* Like wire_fetch, but returns 0 for a success, whose reply must fill m->reply. */
int wire_call(const struct caller *c, const struct message *m);
/* Sends a request without waiting. It holds a reference to `n` until the reply comes. */
void wire_background(const struct caller *c, const struct message *m, struct node *n);
/* Sends a FORGET, which later requests can overtake. */
void wire_forget(uint64_t id, uint64_t lookups);
/* Waits until the daemon has read all requests, and answered those that need it. */
void wire_drain(void);

#endif
