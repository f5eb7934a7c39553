/* wire.c: passes requests to libfuse, and catches the replies and notifications that it writes. */
#include "tests/kernel/wire.h"

#include "base/alloc.h"
#include "fs/fuse/fusermount.h"
#include "tests/kernel/cache.h"
#include "tests/kernel/daemon.h"
#include "tests/kernel/wrap.h"
#include "tests/lib/files.h"

#include <errno.h>
#include <fuse_lowlevel.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <unistd.h>

/* Older headers lack this notification. */
#define NOTIFY_PRUNE 9

struct pending {
	TAILQ_ENTRY(pending) link;
	uint64_t unique;
	char sender;
	struct message message;
	struct writer bytes;
	struct node *held; /* Only a request in the background has this. */
	bool answered;
	int result;
};
TAILQ_HEAD(queue, pending);

static struct queue unread = TAILQ_HEAD_INITIALIZER(unread);
static struct queue forgets = TAILQ_HEAD_INITIALIZER(forgets);
static struct queue unanswered = TAILQ_HEAD_INITIALIZER(unanswered);
static const struct caller kernel = {.name = '-'};
static struct task *worker;
static bool serving;
static int device = -1;

/* --- Requests --- */

static struct pending *enqueue(const struct caller *c, const struct message *m, uint64_t unique)
{
	static uint64_t last_unique;
	struct pending *p = xmalloc(sizeof(*p));
	struct fuse_in_header head = {.opcode = m->opcode,
				      .unique = unique ?: (last_unique += 2),
				      .nodeid = m->node,
				      .uid = c->uid,
				      .gid = c->uid,
				      .pid = c->pid};

	*p = (struct pending){.unique = head.unique, .sender = c->name, .message = *m};
	writer_raw(&p->bytes, &head, sizeof(head));
	writer_raw(&p->bytes, m->body.data, m->body.size);
	writer_raw(&p->bytes, m->name, m->name ? strlen(m->name) + 1 : 0);
	writer_raw(&p->bytes, m->name2, m->name2 ? strlen(m->name2) + 1 : 0);
	writer_raw(&p->bytes, m->data.data, m->data.size);
	((struct fuse_in_header *)p->bytes.data)->len = (uint32_t)p->bytes.size;
	TAILQ_INSERT_TAIL(m->opcode == FUSE_FORGET ? &forgets : &unread, p, link);
	tasks_wake(&unread);
	return p;
}

int wire_fetch(const struct caller *c, const struct message *m)
{
	if (c->sent)
		c->sent(m->opcode);
	if (c->between)
		c->between();
	struct pending *p = enqueue(c, m, 0);
	while (!p->answered)
		task_wait(p, NEVER);
	int result = p->result;
	free(p);
	if (c->between)
		c->between();
	return result;
}

int wire_call(const struct caller *c, const struct message *m)
{
	int size = wire_fetch(c, m);

	REQUIRE(size < 0 || (size_t)size == m->reply_size, "the reply to %s is short", m->label);
	return size < 0 ? size : 0;
}

void wire_background(const struct caller *c, const struct message *m, struct node *n)
{
	if (c->sent)
		c->sent(m->opcode);
	n->refs++;
	enqueue(&kernel, m, 0)->held = n;
}

void wire_forget(uint64_t id, uint64_t lookups)
{
	enqueue(&kernel, MESSAGE(FORGET, id, BODY(lookups)), 0);
}

static void serve_first(struct fuse_session *session, struct queue *q)
{
	struct pending *p = TAILQ_FIRST(q);
	const struct message *m = &p->message;
	struct writer bytes = p->bytes;

	trace("%c   %s %" PRIx64 " %s", p->sender, m->label, m->node, m->name ?: "");
	TAILQ_REMOVE(q, p, link);
	if (m->opcode == FUSE_FORGET || m->opcode == FUSE_NOTIFY_REPLY)
		free(p);
	else
		TAILQ_INSERT_TAIL(&unanswered, p, link);
	fuse_session_process_buf(session,
				 &(struct fuse_buf){.mem = bytes.data, .size = bytes.size});
	writer_free(&bytes);
}

static void *serve(void *session)
{
	while (serving) {
		if (!TAILQ_EMPTY(&forgets) && (TAILQ_EMPTY(&unread) || draw(2)))
			serve_first(session, &forgets);
		else if (!TAILQ_EMPTY(&unread))
			serve_first(session, &unread);
		else
			task_wait(&unread, NEVER);
	}
	return NULL;
}

/* --- What the daemon writes --- */

static void take_reply(const struct fuse_out_header *head)
{
	struct pending *p = TAILQ_FIRST(&unanswered);
	size_t size = head->len - sizeof(*head);

	while (p && p->unique != head->unique)
		p = TAILQ_NEXT(p, link);
	REQUIRE(p, "a request is answered twice, or needs no answer");
	REQUIRE(size <= p->message.reply_size, "the reply to %s is too long", p->message.label);
	trace("%c     %s", p->sender, result_name(head->error));
	TAILQ_REMOVE(&unanswered, p, link);
	if (size)
		memcpy(p->message.reply, head + 1, size);
	p->result = head->error ?: (int)size;
	p->answered = true;
	tasks_wake(p);
	if (p->held) {
		node_put(p->held);
		free(p);
	}
}

/* The daemon asks for no bytes. It only wants an answer at the end of the queue. */
static int retrieve(const struct fuse_notify_retrieve_out *asked)
{
	const struct fuse_notify_retrieve_in in = {0};

	if (!node_find(asked->nodeid))
		return -ENOENT;
	enqueue(&kernel, MESSAGE(NOTIFY_REPLY, asked->nodeid, BODY(in)), asked->notify_unique);
	return 0;
}

static int take_notification(int code, const void *body)
{
	const struct fuse_notify_inval_inode_out *inode = body;
	const struct {
		uint64_t parent;
		uint32_t size, expire_only;
		char name[];
	} *entry = body;
	const struct {
		uint32_t count, unused[3];
		uint64_t ids[];
	} *prune = body;
	const struct fuse_notify_store_out *stored = body;

	switch (code) {
	case FUSE_NOTIFY_INVAL_INODE:
		return cache_invalidate_node(inode->ino, inode->off);
	case FUSE_NOTIFY_INVAL_ENTRY:
		return cache_invalidate_name(entry->parent, entry->name,
					     entry->expire_only &&
						     setup.protocol >= PROTOCOL_EXPIRE);
	case FUSE_NOTIFY_STORE:
		return cache_store(stored->nodeid, stored->offset,
				   (struct span){stored + 1, stored->size});
	case FUSE_NOTIFY_RETRIEVE:
		return retrieve(body);
	case NOTIFY_PRUNE:
		REQUIRE(setup.protocol >= PROTOCOL_PRUNE, "this kernel can't prune");
		for (uint32_t i = 0; i < prune->count; i++)
			cache_prune(prune->ids[i]);
		return 0;
	}
	violation("the model lacks the notification %d", code);
}

/* The linker can't wrap the calls of a shared libfuse, so this overrides the C library. */
ssize_t writev(int fd, const struct iovec *parts, int count)
{
	struct writer bytes = {0};
	int error = 0;

	if (fd != device || !serving)
		return pwritev2(fd, parts, count, -1, 0);
	for (int i = 0; i < count; i++)
		writer_raw(&bytes, parts[i].iov_base, parts[i].iov_len);
	const struct fuse_out_header *head = (void *)bytes.data;
	ssize_t size = head->len;
	if (head->unique)
		take_reply(head);
	else
		error = take_notification(head->error, head + 1);
	writer_free(&bytes);
	errno = -error;
	return error ? -1 : size;
}

/* --- The connection --- */

/* Gives libfuse a socket that holds the kernel's INIT. */
WRAP(int, fusermount, struct fuse_session *session, const char *mountpoint, char *why, size_t size)
{
	const struct {
		struct fuse_in_header head;
		struct fuse_init_in body;
	} init = {{.len = sizeof(init), .opcode = FUSE_INIT, .unique = 1},
		  {.major = 7,
		   .minor = setup.protocol,
		   .flags = FUSE_ATOMIC_O_TRUNC | FUSE_POSIX_LOCKS | FUSE_FLOCK_LOCKS |
			    FUSE_DONT_MASK | FUSE_POSIX_ACL}};
	int ends[2];

	(void)mountpoint, (void)why, (void)size;
	if (socketpair(AF_UNIX, SOCK_SEQPACKET, 0, ends) != 0 ||
	    write(ends[1], &init, sizeof(init)) < 0)
		return -1;
	device = ends[0];
	return fuse_session_mount(session, path("/dev/fd/%d", device));
}

void wire_start(struct fuse_session *session)
{
	serving = true;
	worker = task_start(serve, session);
}

void wire_drain(void)
{
	while (!TAILQ_EMPTY(&unread) || !TAILQ_EMPTY(&forgets) || !TAILQ_EMPTY(&unanswered))
		task_sleep(MS);
}

void wire_stop(void)
{
	wire_drain();
	serving = false;
	tasks_wake(&unread);
	task_join(worker);
}
