/* Holds the secrets that authenticate mirror traffic; there are two during a rotation. A member
 * derives its own (root keys) from the cluster's secret, and a mirror loads them from a file. */
#include "ext/mirror/feed/keyring.h"

#include "base/alloc.h"

#include <ctype.h>
#include <errno.h>
#include <pthread.h>
#include <sodium.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

_Static_assert(MIRROR_SECRET_BYTES == SECRET_KEY_BYTES, "a root key is a key of the secret");

/* The content of a mirror's secret file, in locked memory. */
struct key_file {
	unsigned count;
	struct mirror_secret keys[SECRET_KEYS_MAX];
};

struct keyring {
	const struct secret *secret; /* A member has `secret`, and a mirror has `file`. */
	pthread_rwlock_t lock;       /* This lock guards `file`, which a reload replaces. */
	struct key_file *file;
	atomic_uint reloads;
};

static struct keyring *keyring_new(const struct secret *secret, struct key_file *file)
{
	struct keyring *k = xmalloc(sizeof(*k));

	*k = (struct keyring){.secret = secret, .file = file};
	pthread_rwlock_init(&k->lock, NULL);
	return k;
}

struct keyring *keyring_of_member(const struct secret *secret)
{
	return keyring_new(secret, NULL);
}

void keyring_free(struct keyring *k)
{
	if (!k)
		return;
	sodium_free(k->file);
	pthread_rwlock_destroy(&k->lock);
	free(k);
}

/* Takes the next word from the front of *text. Returns an empty span at the end. */
static struct span next_word(struct span *text)
{
	const uint8_t *at = text->data, *end = at + text->size;

	while (at < end && isspace(*at))
		at++;
	const uint8_t *word = at;
	while (at < end && !isspace(*at))
		at++;
	*text = (struct span){at, (size_t)(end - at)};
	return (struct span){word, (size_t)(at - word)};
}

/* Parses a secret file. Returns NULL, or the reason why the content is refused. */
static const char *key_file_parse(struct span content, struct key_file *out)
{
	out->count = 0;
	for (struct span word; (word = next_word(&content)).size > 0; out->count++) {
		if (out->count == SECRET_KEYS_MAX)
			return "a mirror's key file has at most two lines";
		int error = mirror_secret_parse(word, &out->keys[out->count]);
		if (error == -ENOKEY && out->count == 0)
			return "not a mirror's key; a mirror does not take the cluster's key, but "
			       "the output of `tallyctl mirror key LABEL` on a member";
		if (error)
			return "the mirror's key is truncated or mistyped; copy the whole line "
			       "that `tallyctl mirror key LABEL` prints";
	}
	return out->count > 0 ? NULL : "empty; `tallyctl mirror key LABEL` prints a mirror's key";
}

static int key_file_load(const char *file, struct key_file **out, struct error *why)
{
	struct span content = {0};
	int error = secret_file_read(file, &content, why);

	if (error)
		return error;
	/* sodium_malloc aligns its result only if the size is a multiple of the alignment. The size
	 * of a struct always is. */
	struct key_file *keys = sodium_malloc(sizeof(*keys));
	alloc_check(keys);
	const char *reason = key_file_parse(content, keys);
	secret_file_free(content);
	if (reason) {
		error_set(why, "secret=%s: %s", file, reason);
		sodium_free(keys);
		return -EINVAL;
	}
	sodium_mprotect_readonly(keys);
	*out = keys;
	return 0;
}

int keyring_load(const char *file, struct keyring **out, struct error *why)
{
	struct key_file *keys;
	int error = key_file_load(file, &keys, why);

	if (!error)
		*out = keyring_new(NULL, keys);
	return error;
}

/* Returns the number of secrets in the file. On failure, the old ones stay in use. */
int keyring_reload(struct keyring *k, const char *file, struct error *why)
{
	struct key_file *keys;
	int error = key_file_load(file, &keys, why);

	if (error)
		return error;
	const int count = (int)keys->count;
	pthread_rwlock_wrlock(&k->lock);
	struct key_file *old = k->file;
	k->file = keys;
	pthread_rwlock_unlock(&k->lock);
	k->reloads++;
	sodium_free(old);
	return count;
}

unsigned keyring_reloads(const struct keyring *k)
{
	return k->reloads;
}

void keyring_grant(struct keyring *k, struct grant *out)
{
	pthread_rwlock_rdlock(&k->lock);
	*out = k->file ? k->file->keys[0].grant : (struct grant){0};
	pthread_rwlock_unlock(&k->lock);
}

/* Derives from the cluster's secret the root keys, whose empty grant allows all paths. */
static unsigned root_keys(const struct secret *secret, struct mirror_secret out[SECRET_KEYS_MAX])
{
	uint8_t roots[SECRET_KEYS_MAX][SECRET_KEY_BYTES];
	const unsigned count = secret_keys(secret, SECRET_MIRROR, roots);

	for (unsigned i = 0; i < count; i++) {
		memcpy(out[i].secret, roots[i], sizeof(roots[i]));
		out[i].grant = (struct grant){0};
		out[i].tickets_size = 0;
	}
	sodium_memzero(roots, sizeof(roots));
	return count;
}

unsigned keyring_secrets(struct keyring *k, struct mirror_secret out[SECRET_KEYS_MAX])
{
	if (k->secret)
		return root_keys(k->secret, out);
	pthread_rwlock_rdlock(&k->lock);
	const unsigned count = k->file->count;
	memcpy(out, k->file->keys, count * sizeof(*out));
	pthread_rwlock_unlock(&k->lock);
	return count;
}

void keyring_secrets_wipe(struct mirror_secret keys[SECRET_KEYS_MAX])
{
	for (unsigned i = 0; i < SECRET_KEYS_MAX; i++)
		mirror_secret_wipe(&keys[i]);
}
