/* A cache from uid to user name, which a background thread fills. */
#include "store/command/users.h"

#include "base/clock.h"
#include "base/thread.h"

#include <pwd.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#define SETS 127u
#define WAYS 8u
#define FRESH_NS INT64_C(60000000000)
#define PASSWD_BUFFER_BYTES 16384

struct user {
	uint32_t uid;
	bool wanted;
	/* The time of the last lookup of this name. 0 marks an unused slot. */
	int64_t looked_up_ns;
	char name[USERS_NAME_BYTES];
};

static atomic_bool started;
/* This mutex guards the name cache and `running`. It is never held during a lookup in the user
 * database. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct user users[SETS * WAYS];
/* True while the lookup thread runs. The thread exits when no lookup is pending. */
static bool running;

/* Returns the cache slot of a uid. The cache is set-associative, and a new uid evicts the oldest
 * slot of its set. */
static struct user *users_slot(uint32_t uid)
{
	struct user *set = &users[uid % SETS * WAYS], *oldest = set;
	for (struct user *u = set; u < set + WAYS; u++) {
		if (u->looked_up_ns != 0 && u->uid == uid)
			return u;
		if (u->looked_up_ns < oldest->looked_up_ns)
			oldest = u;
	}
	*oldest = (struct user){.uid = uid};
	return oldest;
}

enum known_name { KEEP_KNOWN_NAME, REPLACE_KNOWN_NAME };

/* Caches a name. With KEEP_KNOWN_NAME, a uid's first passwd entry wins. */
static void users_store(uint32_t uid, const char *name, enum known_name known)
{
	pthread_mutex_lock(&lock);
	struct user *u = users_slot(uid);
	u->looked_up_ns = clock_mono_ns();
	if (known == REPLACE_KNOWN_NAME || !u->name[0])
		snprintf(u->name, sizeof(u->name), "%s", name);
	pthread_mutex_unlock(&lock);
}

void users_look_up(uint32_t uid, char name[USERS_NAME_BYTES])
{
	char memory[PASSWD_BUFFER_BYTES];
	struct passwd entry, *found = NULL;
	getpwuid_r(uid, &entry, memory, sizeof(memory), &found);
	snprintf(name, USERS_NAME_BYTES, "%s", found ? found->pw_name : "");
}

/* Takes the next uid to look up. If there is none, clears `running`, because the thread exits. */
static bool users_take_wanted(uint32_t *uid)
{
	bool found = false;
	pthread_mutex_lock(&lock);
	for (struct user *u = users; u < users + SETS * WAYS && !found; u++) {
		found = u->wanted;
		u->wanted = false;
		*uid = u->uid;
	}
	running = found;
	pthread_mutex_unlock(&lock);
	return found;
}

static void *users_run(void *ctx)
{
	char name[USERS_NAME_BYTES];
	uint32_t uid;
	while (users_take_wanted(&uid)) {
		users_look_up(uid, name);
		users_store(uid, name, REPLACE_KNOWN_NAME);
	}
	return ctx;
}

static void *users_preload_and_run(void *ctx)
{
	char memory[PASSWD_BUFFER_BYTES];
	struct passwd entry, *found;
	FILE *file = fopen("/etc/passwd", "re");
	while (file && fgetpwent_r(file, &entry, memory, sizeof(memory), &found) == 0)
		users_store(entry.pw_uid, entry.pw_name, KEEP_KNOWN_NAME);
	if (file)
		fclose(file);
	return users_run(ctx);
}

/* Starts the lookup thread unless it runs already. The thread is detached, because a lookup in the
 * user database may never return. */
static void users_spawn(void *(*run)(void *ctx))
{
	pthread_t thread;
	if (running || thread_start(&thread, "users", run, NULL) != 0)
		return;
	pthread_detach(thread);
	running = true;
}

void users_start(void)
{
	pthread_mutex_lock(&lock);
	users_spawn(users_preload_and_run);
	pthread_mutex_unlock(&lock);
	started = true;
}

/* Gets the cached name, or an empty one, without waiting. A stale entry is refreshed for later. */
void users_name(uint32_t uid, char name[USERS_NAME_BYTES])
{
	name[0] = '\0';
	if (!started)
		return;
	int64_t now_ns = clock_mono_ns();
	pthread_mutex_lock(&lock);
	struct user *u = users_slot(uid);
	if (u->looked_up_ns == 0 || now_ns - u->looked_up_ns > FRESH_NS) {
		u->looked_up_ns = now_ns;
		u->wanted = true;
		users_spawn(users_run);
	}
	memcpy(name, u->name, sizeof(u->name));
	pthread_mutex_unlock(&lock);
}

/* Starts a lookup early, so that the name is cached by the time that a command needs it. */
void users_expect(uint32_t uid)
{
	static _Thread_local uint32_t last;
	char name[USERS_NAME_BYTES];
	if (uid != last)
		users_name(last = uid, name);
}
