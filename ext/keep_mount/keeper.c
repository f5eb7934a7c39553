/* keeper.c: the keeper, a process that holds /dev/fuse open so that the mount outlives its daemon
 * (the owner). Without an owner it lets calls wait for keep_mount=, and then fails ("refuses")
 * them. It notes closes and unlocks in shared memory for the next daemon, one request per slot. */
#include "ext/keep_mount/keeper.h"

#include "base/clock.h"
#include "fs/fuse/mountpoint.h"
#include "ext/keep_mount/handover.h"
#include "store/tables/user_share.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

/* Without an owner, the keeper checks the time and its socket at this interval. */
#define CHECK_MS 100
/* A keeper that is told to end gives its owner this long to unmount. */
#define OWNER_END_MS 15000
/* The keeper refuses at most this many requests before it looks for a daemon again. */
#define REFUSALS_MAX 1024
/* The kernel needs a buffer for its largest request, whatever the daemon's version has allowed. */
#define REQUEST_BYTES (16u << 20)
/* The keeper passes at most this many unlocks on to the next daemon. Users share them. */
#define UNLOCKS_MAX 2048u

struct keeper {
	char path[PATH_MAX + sizeof(KEEPER_SOCKET) + 1];
	ino_t socket_ino; /* The inode number of the socket at `path`. */
	int listener;
	int owner; /* The connection of the daemon that owns the mount, or -1. */
	struct keeper_message held;
	struct handover *memory;
	int64_t alone_ns; /* The monotonic time when the last owner ended, or 0. */
	bool refuses;
};

/* Adds up the lookups that a FORGET releases, for the next daemon to subtract. */
static void count_forgotten(struct handover *h, const struct fuse_in_header *in)
{
	const struct fuse_forget_in *one = (const void *)(in + 1);
	const struct fuse_batch_forget_in *batch = (const void *)(in + 1);
	const struct fuse_forget_one *many = (const void *)(batch + 1);

	if (in->opcode == FUSE_FORGET && in->nodeid != FUSE_ROOT_ID)
		h->forgotten[in->nodeid % HANDOVER_IDS] += one->nlookup;
	for (uint32_t i = 0; in->opcode == FUSE_BATCH_FORGET && i < batch->count; i++)
		if (many[i].nodeid != FUSE_ROOT_ID)
			h->forgotten[many[i].nodeid % HANDOVER_IDS] += many[i].nlookup;
}

/* Fails a request, and notes what that means for its open file. Returns whether a caller waited. */
static bool keeper_refuse(struct keeper *k, const struct fuse_in_header *in)
{
	uint64_t handle = handover_handle_of(in);
	uint32_t op = in->opcode;
	_Atomic uint64_t *refused = &k->memory->refused[handle % HANDOVER_IDS];
	const struct fuse_write_in *written = (const void *)(in + 1);
	bool is_page = op == FUSE_WRITE && written->write_flags & FUSE_WRITE_CACHE;

	if (!handover_needs_reply(in) || !handover_reply(k->held.fuse_fd, in->unique, -ENOTCONN))
		return false;
	if (handle && (op == FUSE_RELEASE || op == FUSE_RELEASEDIR))
		k->memory->released[handle % HANDOVER_IDS] = handle;
	else if (handle && (op == FUSE_WRITE || op == FUSE_FLUSH || op == FUSE_SETATTR ||
			    op == FUSE_FALLOCATE))
		/* ~handle means that no mapped page was among the handle's failed writes. */
		*refused = is_page || *refused == handle ? handle : ~handle;
	return true;
}

static bool is_unlock(const struct fuse_in_header *in)
{
	const struct fuse_lk_in *lock = (const void *)(in + 1);

	return (in->opcode == FUSE_SETLK || in->opcode == FUSE_SETLKW) && lock->lk.type == F_UNLCK;
}

/* No program repeats an unlock, so it succeeds, and its slot passes it on to the next daemon. */
static void keeper_answer_slot(struct keeper *k, struct request_slot *slot)
{
	if (is_unlock(&slot->in) && handover_reply(k->held.fuse_fd, slot->in.unique, 0))
		slot->refused = SLOT_UNLOCKED;
	else if (keeper_refuse(k, &slot->in))
		slot->refused = 1;
}

/* Copies the unlock `in` into a free slot, or over an identical one, for the next daemon. Returns
 * the slot, or NULL if the user has reached its share of UNLOCKS_MAX. */
static struct request_slot *keeper_store_unlock(struct keeper *k, const struct fuse_in_header *in)
{
	struct request_slot *slots = k->memory->slots, *found = NULL;
	uint32_t count = MIN(k->memory->slots_count, HANDOVER_REQUESTS), own = 0, all = 0;

	for (uint32_t i = 0; i < count; i++) {
		bool stored = slots[i].refused == SLOT_UNLOCKED;
		all += stored;
		own += stored && slots[i].in.uid == in->uid;
		if ((!found && !slots[i].in.unique) ||
		    (stored && memcmp(slots[i].body, in + 1, sizeof(struct fuse_lk_in)) == 0))
			found = &slots[i];
	}
	if (count == HANDOVER_REQUESTS || !user_share_allows(in->uid, own, all, UNLOCKS_MAX, 1))
		return NULL;
	found = found ? found : &slots[k->memory->slots_count++];
	memcpy(found->body, in + 1, sizeof(struct fuse_lk_in));
	found->in = *in;
	return found;
}

/* Fails the requests that the last daemon has left, and then those in the kernel's queue. */
static void keeper_refuse_all(struct keeper *k)
{
	static union {
		struct fuse_in_header in;
		char bytes[REQUEST_BYTES];
	} request;
	uint32_t count = k->memory->slots_count;

	for (uint32_t i = 0; !k->refuses && i < count && count <= HANDOVER_REQUESTS; i++) {
		struct request_slot *slot = &k->memory->slots[i];
		if (slot->in.unique)
			keeper_answer_slot(k, slot);
	}
	k->refuses = true;
	for (int i = 0; i < REFUSALS_MAX && read(k->held.fuse_fd, &request, sizeof(request)) > 0;
	     i++) {
		count_forgotten(k->memory, &request.in);
		struct request_slot *slot =
			is_unlock(&request.in) ? keeper_store_unlock(k, &request.in) : NULL;
		if (slot)
			keeper_answer_slot(k, slot);
		else
			keeper_refuse(k, &request.in);
	}
}

static void keeper_set_owner(struct keeper *k, int connection)
{
	if (k->owner >= 0)
		close(k->owner);
	k->owner = connection;
	k->held.owner = connection < 0 ? 0 : k->held.owner;
	k->alone_ns = clock_mono_ns();
	k->refuses = false;
}

/* Serves one connection. m.owner is positive to take the mount, 0 to query, or negative to exit. */
static void keeper_answer(struct keeper *k)
{
	struct keeper_message m;
	int connection = accept4(k->listener, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK);
	bool valid = connection >= 0 && keeper_receive(connection, &m) == 0;

	if (valid && m.owner < 0) {
		raise(SIGTERM);
		return;
	}
	if (valid && m.owner > 0) {
		/* A new daemon drops the mount. Fail its calls first, or a blocked subprocess of
		 * the dead daemon would keep it open. */
		if (k->memory && m.fuse_fd < 0 && m.owner != k->held.owner)
			keeper_refuse_all(k);
		keeper_message_close(&k->held);
		handover_unmap(k->memory);
		k->held = m;
		k->memory = handover_map(m.memory_fd);
		if (!k->memory)
			keeper_message_close(&k->held);
		keeper_set_owner(k, connection);
	} else if (valid) {
		keeper_message_close(&m);
	}
	if (valid)
		keeper_send(connection, &k->held);
	if (connection >= 0 && connection != k->owner)
		close(connection);
}

/* Returns false if DATA was removed or replaced, so that no daemon can find this keeper. */
static bool keeper_is_reachable(const struct keeper *k)
{
	struct stat st;

	return lstat(k->path, &st) == 0 && st.st_ino == k->socket_ino;
}

/* Main loop. Returns true after a signal, or false if the mount is gone or no daemon can come. */
static bool keeper_loop(struct keeper *k, int signals)
{
	for (;;) {
		bool alone = k->owner < 0;
		if (alone && ((k->alone_ns && !k->memory) || !keeper_is_reachable(k)))
			return false;
		if (alone && k->memory && clock_mono_ns() - k->alone_ns >= k->held.wait_ns)
			keeper_refuse_all(k);
		/* Each request wakes all pollers of /dev/fuse, so poll it only without an owner. */
		struct pollfd fds[] = {
			{.fd = signals, .events = POLLIN},
			{.fd = alone ? k->held.fuse_fd : -1, .events = k->refuses ? POLLIN : 0},
			{.fd = k->owner, .events = POLLIN},
			{.fd = k->listener, .events = POLLIN}};
		poll(fds, 4, alone ? CHECK_MS : -1);
		if (fds[0].revents || fds[1].revents & POLLERR)
			return fds[0].revents;
		if (fds[2].revents)
			keeper_set_owner(k, -1);
		else if (fds[3].revents)
			keeper_answer(k);
	}
}

/* Holds the mount, and at the end stops the owner. After a signal, it also detaches the mount. */
static _Noreturn void keeper_run(struct keeper *k, const sigset_t *ends)
{
	bool signalled = keeper_loop(k, signalfd(-1, ends, SFD_CLOEXEC));

	if (keeper_is_reachable(k))
		unlink(k->path);
	close(k->listener);
	/* Ask the kernel for the owner's pid: the one it sent is from its own PID namespace. */
	struct ucred owner = {0};
	getsockopt(k->owner, SOL_SOCKET, SO_PEERCRED, &owner, &(socklen_t){sizeof(owner)});
	/* A daemon in another container can't be stopped from here, so it keeps its mount. */
	if (k->owner >= 0 && owner.pid == 0)
		_exit(0);
	/* A daemon that stops and finds no keeper unmounts. */
	if (k->owner >= 0 && kill(owner.pid, SIGTERM) == 0)
		poll(&(struct pollfd){.fd = k->owner, .events = POLLIN}, 1, OWNER_END_MS);
	/* Once the connection has ended, the device number may belong to a later mount. */
	bool mounted = k->memory && poll(&(struct pollfd){.fd = k->held.fuse_fd}, 1, 0) == 0;
	if (mounted)
		keeper_refuse_all(k);
	keeper_message_close(&k->held);
	if (mounted && signalled)
		mountpoint_detach(k->held.mountpoint, k->held.device, k->held.source);
	_exit(0);
}

/* Starts a keeper for `data`, unless one runs. With `foreground`, this process becomes it. */
int keeper_start(const char *data, bool foreground, struct error *why)
{
	static struct keeper k = {.owner = -1, .held = {.fuse_fd = -1, .memory_fd = -1}};
	struct stat st;
	sigset_t ends;

	close_range(STDERR_FILENO + 1, ~0u, 0);
	if (keeper_socket(data, KEEPER_CONNECT) >= 0) /* It connects, so a keeper is running. */
		return foreground ? error_fail(why, -EBUSY, "%s already has a keeper", data) : 0;
	umask(077);
	snprintf(k.path, sizeof(k.path), "%s/" KEEPER_SOCKET, data);
	k.listener = keeper_socket(data, KEEPER_BIND);
	sigemptyset(&ends);
	sigaddset(&ends, SIGTERM);
	sigaddset(&ends, SIGINT);
	sigprocmask(SIG_BLOCK, &ends, NULL);
	signal(SIGHUP, SIG_IGN);
	prctl(PR_SET_NAME, KEEPER_NAME);
	bool listens = k.listener >= 0 && listen(k.listener, SOMAXCONN) == 0 &&
		       lstat(k.path, &st) == 0 && chdir("/") == 0;
	pid_t child = !listens ? -1 : foreground ? 0 : fork();
	if (child < 0) {
		int error = k.listener < 0 ? k.listener : -errno;
		return error_fail(why, error, "cannot start a keeper on %s: %s", k.path,
				  strerror(-error));
	}
	if (child > 0)
		return 0;
	k.socket_ino = st.st_ino;
	if (foreground)
		keeper_run(&k, &ends);
	setsid();
	for (int null = open("/dev/null", O_RDWR | O_CLOEXEC), fd = 0; fd <= STDERR_FILENO; fd++)
		dup2(null, fd);
	keeper_run(&k, &ends);
}
