/* Loads the cluster's secret file, derives keys from it, and encrypts messages with libsodium. */
#include "base/secret.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "base/escape.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define KEY_BYTES SECRET_KEY_BYTES
#define KEY_TEXT_BYTES sodium_base64_ENCODED_LEN(KEY_BYTES, sodium_base64_VARIANT_ORIGINAL)
#define BYTE_ORDER_MARK "\xef\xbb\xbf"

_Static_assert(KEY_BYTES == crypto_aead_xchacha20poly1305_ietf_KEYBYTES, "the key of XChaCha20");
_Static_assert(SECRET_NONCE_BYTES == crypto_aead_xchacha20poly1305_ietf_NPUBBYTES,
	       "the nonce of XChaCha20");
_Static_assert(SECRET_TAG_BYTES == crypto_aead_xchacha20poly1305_ietf_ABYTES,
	       "the tag of Poly1305");

/* The derived encryption keys: one for each key in the secret file and each enum secret_use. */
struct derived_keys {
	unsigned count;
	const char *advice; /* The result of secret_advice. */
	uint8_t keys[SECRET_KEYS_MAX][SECRET_USES][KEY_BYTES];
};

struct secret {
	/* This lock guards the pointer to the current encryption keys, which a reload of the secret
	 * file replaces. */
	pthread_rwlock_t *lock;
	struct derived_keys *current;
};

/* Each use of the secret has a text label, from which its encryption key is derived. Changing a
 * label changes the key, and so breaks the wire protocol. */
static const char *const labels[SECRET_USES] = {
	[SECRET_PEER] = "tallyfs 1 frames between members",
	[SECRET_REQUEST] = "tallyfs 1 requests of clients",
	[SECRET_ANSWER] = "tallyfs 1 answers to clients",
	[SECRET_TOKEN] = "tallyfs 1 join tokens",
	[SECRET_MIRROR] = "tallyfs 1 keys of mirrors",
};

/* Splits the content of the secret file into keys, and returns their number. Exactly two printable
 * lines of sufficient length are two keys. Any other content is one key, including its newlines. */
static unsigned split_keys(struct span content, struct span keys[SECRET_KEYS_MAX])
{
	const uint8_t *at = content.data, *newline = memchr(at, '\n', content.size);

	keys[0] = content;
	if (!newline)
		return 1;
	for (size_t i = 0; i < content.size; i++)
		if (at + i != newline && (at[i] < ' ' || at[i] > '~'))
			return 1;
	size_t first = (size_t)(newline - at), second = content.size - first - 1;
	if (first < SECRET_BYTES_MIN || second < SECRET_BYTES_MIN)
		return 1;
	keys[0].size = first;
	keys[1] = (struct span){newline + 1, second};
	return 2;
}

/* Such a file stays valid, because it works if all machines have the same one. */
static const char *describe_odd_form(struct span key)
{
	const uint8_t *at = key.data;

	/* In UTF-16, every other byte of ASCII is 0. */
	if (!(at[2] | at[4] | at[6]) || !(at[3] | at[5] | at[7]))
		return "the key file is in UTF-16, which makes it another key than in UTF-8";
	return (*at == '"' || *at == '\'') && at[key.size - 1] == *at
		       ? "the key file has quotes, which count as part of the key"
		       : NULL;
}

/* Derives one key per use from each key in the file, into guarded, read-only memory. */
static int derive_keys(struct span content, struct derived_keys **out)
{
	struct span keys[SECRET_KEYS_MAX];

	if (content.size < SECRET_BYTES_MIN)
		return -EINVAL;
	if (sodium_init() < 0)
		return -EIO;
	struct derived_keys *d = sodium_malloc(sizeof(*d));
	alloc_check(d);
	d->count = split_keys(content, keys);
	d->advice = describe_odd_form(keys[0]);
	for (unsigned i = 0; i < d->count; i++)
		for (int use = 0; use < SECRET_USES; use++)
			crypto_generichash(d->keys[i][use], KEY_BYTES, keys[i].data, keys[i].size,
					   (const uint8_t *)labels[use], strlen(labels[use]));
	sodium_mprotect_readonly(d);
	*out = d;
	return 0;
}

static struct secret *secret_of(struct derived_keys *d)
{
	struct secret *s = xmalloc(sizeof(*s));
	pthread_rwlock_t *lock = xmalloc(sizeof(*lock));

	pthread_rwlock_init(lock, NULL);
	*s = (struct secret){.lock = lock, .current = d};
	return s;
}

void secret_free(struct secret *s)
{
	if (!s)
		return;
	sodium_free(s->current);
	pthread_rwlock_destroy(s->lock);
	free(s->lock);
	free(s);
}

static int secret_fail(struct error *why, int error, const char *file, const char *what)
{
	return error_fail(why, error, "secret=%s: %s", file, what);
}

/* Rejects a secret file that anyone but root and the user of this process could read or change,
 * because they would know the key. */
static int check_secret_file(int fd, const char *file, struct error *why)
{
	struct stat st;

	if (fstat(fd, &st) != 0)
		return secret_fail(why, -errno, file, strerror(errno));
	if (!S_ISREG(st.st_mode))
		return secret_fail(why, -EINVAL, file, "not a file");
	if ((st.st_mode & 07177) != 0)
		return secret_fail(why, -EACCES, file,
				   "its mode must be 0600: nobody else may read it (chmod 600)");
	if (st.st_uid != geteuid() && st.st_uid != 0)
		return secret_fail(why, -EACCES, file, "it belongs to another user");
	return 0;
}

/* Reads until the buffer is full or the file ends. Returns the byte count or a negative errno. */
static ssize_t read_secret_bytes(int fd, uint8_t *buffer, size_t size)
{
	size_t at = 0;

	while (at < size) {
		ssize_t got = read(fd, buffer + at, size - at);
		if (got < 0 && errno == EINTR)
			continue;
		if (got < 0)
			return -errno;
		if (got == 0)
			break;
		at += (size_t)got;
	}
	return (ssize_t)at;
}

/* Returns true for UTF-8 without control characters, apart from tabs and line ends. A key of random
 * bytes is hardly ever that. */
static bool is_text(const uint8_t *at, const uint8_t *end)
{
	for (size_t size; at < end; at += size) {
		size = escape_utf8_size(at, (size_t)(end - at));
		if (size == 0 || *at == 0x7f ||
		    (*at < ' ' && *at != '\t' && *at != '\n' && *at != '\r'))
			return false;
	}
	return true;
}

/* Returns a line without its byte order mark and the blanks around it. */
static struct span trim_line(const uint8_t *at, const uint8_t *end)
{
	const size_t mark_size = strlen(BYTE_ORDER_MARK);

	if ((size_t)(end - at) >= mark_size && memcmp(at, BYTE_ORDER_MARK, mark_size) == 0)
		at += mark_size;
	while (at < end && (*at == ' ' || *at == '\t'))
		at++;
	while (at < end && (end[-1] == ' ' || end[-1] == '\t'))
		end--;
	return (struct span){at, (size_t)(end - at)};
}

/* Removes what editors and configuration management add to a text file, so that a well-known
 * comment never becomes a key. Returns the new size. Each remaining line ends with a newline, so
 * the text can grow by one byte. */
static size_t keep_key_lines(uint8_t *text, size_t size)
{
	size_t kept = 0;

	for (size_t start = 0, end = 0; start < size; start = ++end) {
		while (end < size && text[end] != '\n' && text[end] != '\r')
			end++;
		const struct span line = trim_line(text + start, text + end);
		if (line.size == 0 || *(const char *)line.data == '#')
			continue;
		memmove(text + kept, line.data, line.size);
		kept += line.size;
		text[kept++] = '\n';
	}
	return kept;
}

static int read_secret_file(int fd, const char *file, struct span *out, struct error *why)
{
	int error = check_secret_file(fd, file, why);
	if (error)
		return error;
	/* One more byte is for a final newline, and another reveals a longer file. */
	uint8_t *content = sodium_malloc(SECRET_FILE_MAX + 2);
	alloc_check(content);
	ssize_t size = read_secret_bytes(fd, content, SECRET_FILE_MAX + 2);
	if (size < 0) {
		sodium_free(content);
		return secret_fail(why, (int)size, file, strerror((int)-size));
	}
	*out = (struct span){content, (size_t)size};
	if (out->size <= SECRET_FILE_MAX + 1 && is_text(content, content + size))
		out->size = keep_key_lines(content, out->size);
	return 0;
}

int secret_file_read(const char *file, struct span *out, struct error *why)
{
	/* O_NONBLOCK prevents open(2) from hanging if the path is a FIFO. */
	int fd = open(file, O_RDONLY | O_CLOEXEC | O_NONBLOCK);

	if (fd < 0)
		return secret_fail(why, -errno, file, strerror(errno));
	if (sodium_init() < 0) {
		close(fd);
		return secret_fail(why, -EIO, file, "libsodium has no source of randomness");
	}
	int error = read_secret_file(fd, file, out, why);
	close(fd);
	return error;
}

void secret_file_free(struct span content)
{
	sodium_free((void *)content.data);
}

/* Reads the secret file, ignores one final newline, and derives the keys. */
static int load_keys(const char *file, struct derived_keys **out, struct error *why)
{
	struct span content = {0};
	int error = secret_file_read(file, &content, why);

	if (error)
		return error;
	if (content.size > 0 && ((const char *)content.data)[content.size - 1] == '\n')
		content.size--;
	if (content.size > SECRET_FILE_MAX)
		error = secret_fail(why, -EFBIG, file, "too long for a secret: at most 64 KiB");
	else if (memmem(content.data, content.size, SECRET_MIRROR_PREFIX,
			strlen(SECRET_MIRROR_PREFIX)))
		error = secret_fail(why, -EINVAL, file,
				    "this is a mirror's key, not the cluster's; it works only for "
				    "a node with the option mirror=");
	else if (derive_keys(content, out) != 0)
		error = secret_fail(
			why, -EINVAL, file,
			"too short for a secret: at least 16 bytes, not counting comment "
			"lines, which begin with #");
	secret_file_free(content);
	return error;
}

int secret_load(const char *file, struct secret **out, struct error *why)
{
	struct derived_keys *d;
	int error = load_keys(file, &d, why);

	if (!error)
		*out = secret_of(d);
	return error;
}

const char *secret_advice(const struct secret *s)
{
	pthread_rwlock_rdlock(s->lock);
	const char *advice = s->current->advice;
	pthread_rwlock_unlock(s->lock);
	return advice;
}

static bool share_a_key(const struct derived_keys *a, const struct derived_keys *b)
{
	for (unsigned i = 0; i < a->count; i++)
		for (unsigned k = 0; k < b->count; k++)
			if (secret_equal(a->keys[i], b->keys[k], sizeof(a->keys[i])))
				return true;
	return false;
}

/* Replaces the keys, if the file has one that is in use. Returns their number, or an error. */
int secret_reload(struct secret *s, const char *file, struct error *why)
{
	struct derived_keys *d;
	int error = load_keys(file, &d, why);

	if (error)
		return error;
	/* Only this thread replaces s->current, so it can read it without the lock. */
	if (!share_a_key(d, s->current)) {
		sodium_free(d);
		return secret_fail(
			why, -EINVAL, file,
			"it holds none of the keys in use; the other nodes would refuse this one");
	}
	int count = (int)d->count;
	pthread_rwlock_wrlock(s->lock);
	struct derived_keys *old = s->current;
	s->current = d;
	pthread_rwlock_unlock(s->lock);
	sodium_free(old);
	return count;
}

void secret_seal(const struct secret *s, enum secret_use use, const uint8_t *nonce, struct span ad,
		 uint8_t *text, size_t size)
{
	pthread_rwlock_rdlock(s->lock);
	int rc = crypto_aead_xchacha20poly1305_ietf_encrypt(
		text, NULL, text, size, ad.data, ad.size, NULL, nonce, s->current->keys[0][use]);
	pthread_rwlock_unlock(s->lock);
	ASSERT(rc == 0);
}

bool secret_open(const struct secret *s, enum secret_use use, const uint8_t *nonce, struct span ad,
		 uint8_t *text, size_t size)
{
	pthread_rwlock_rdlock(s->lock);
	const struct derived_keys *d = s->current;
	/* libsodium wipes the text if decryption fails, so a second key cannot be tried later. With
	 * two keys, first find the right one: a NULL output only verifies the tag. */
	bool first = d->count == 1 || crypto_aead_xchacha20poly1305_ietf_decrypt(
					      NULL, NULL, NULL, text, size + SECRET_TAG_BYTES,
					      ad.data, ad.size, nonce, d->keys[0][use]) == 0;
	int rc = crypto_aead_xchacha20poly1305_ietf_decrypt(
		text, NULL, NULL, text, size + SECRET_TAG_BYTES, ad.data, ad.size, nonce,
		d->keys[first ? 0 : 1][use]);
	pthread_rwlock_unlock(s->lock);
	return rc == 0;
}

void secret_derive(const struct secret *s, enum secret_use use, struct span input, uint8_t *out,
		   size_t size)
{
	pthread_rwlock_rdlock(s->lock);
	crypto_generichash(out, size, input.data, input.size, s->current->keys[0][use], KEY_BYTES);
	pthread_rwlock_unlock(s->lock);
}

unsigned secret_keys(const struct secret *s, enum secret_use use,
		     uint8_t out[SECRET_KEYS_MAX][SECRET_KEY_BYTES])
{
	pthread_rwlock_rdlock(s->lock);
	const unsigned count = s->current->count;
	for (unsigned i = 0; i < count; i++)
		memcpy(out[i], s->current->keys[i][use], KEY_BYTES);
	pthread_rwlock_unlock(s->lock);
	return count;
}

void secret_random(void *out, size_t size)
{
	randombytes_buf(out, size);
}

void secret_generate(struct writer *out)
{
	uint8_t random[KEY_BYTES];
	char *key = writer_reserve(out, KEY_TEXT_BYTES);

	secret_random(random, sizeof(random));
	sodium_bin2base64(key, KEY_TEXT_BYTES, random, sizeof(random),
			  sodium_base64_VARIANT_ORIGINAL);
	sodium_memzero(random, sizeof(random));
	key[KEY_TEXT_BYTES - 1] = '\n'; /* It replaces the NUL. */
}

bool secret_equal(const void *a, const void *b, size_t size)
{
	return sodium_memcmp(a, b, size) == 0;
}
