/* A thread that reloads the secret file on SIGHUP: `secret` on a member, or else `keyring`. */
#include "cmd/tallyfs/rekey.h"

#include "base/error.h"
#include "base/log.h"
#include "base/thread.h"
#include "cmd/tallyfs/ext.h"

#include <signal.h>

static void reload_secret_file(struct rekey *r)
{
	struct error why;
	int count = r->secret ? secret_reload(r->secret, r->file, &why)
			      : ext_reload_keys(r->file, &why);

	if (count < 0)
		log_error("%s; the old keys stay in use", why.text);
	else
		log_info("secret=%s: reloaded, %s", r->file,
			 count == 2 ? "two keys: the first one is used to send" : "one key");
}

static void *rekey_run(void *arg)
{
	struct rekey *r = arg;
	sigset_t hangup;
	int number;

	sigemptyset(&hangup);
	sigaddset(&hangup, SIGHUP);
	for (;;) {
		if (sigwait(&hangup, &number) != 0)
			continue;
		if (atomic_load(&r->over))
			return NULL;
		reload_secret_file(r);
	}
}

int rekey_start(struct rekey *r, struct secret *secret, const char *file)
{
	r->secret = secret;
	r->file = file;
	if (secret && secret_advice(secret))
		log_warn("secret=%s: %s", file, secret_advice(secret));
	int error = thread_start(&r->thread, "rekey", rekey_run, r);

	r->runs = error == 0;
	return error;
}

void rekey_stop(struct rekey *r)
{
	if (!r->runs)
		return;
	atomic_store(&r->over, true);
	pthread_kill(r->thread, SIGHUP); /* Wakes it from sigwait. */
	pthread_join(r->thread, NULL);
	r->runs = false;
}
