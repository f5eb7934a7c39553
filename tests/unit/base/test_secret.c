/* Tests the shared secret: its file, the keys derived from it, and what a seal authenticates.
 *
 * To "seal" is to encrypt and authenticate. Each use of the secret (enum secret_use) has its own
 * derived key. `ad` is data that is authenticated but not encrypted. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "base/error.h"
#include "base/secret.h"
#include "tests/lib/shorthand.h"

#include <errno.h>
#include <fcntl.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define KEY "0123456789abcdef"
#define TEXT "attack at dawn"

static char dir[96];
static char file[128];
static struct error why;

static int setup(void **state)
{
	const char *tmp = getenv("TMPDIR");
	(void)state;
	snprintf(dir, sizeof(dir), "%.60s/secret-XXXXXX", tmp ? tmp : "/tmp");
	if (!mkdtemp(dir))
		return -1;
	snprintf(file, sizeof(file), "%s/key", dir);
	return 0;
}

static int teardown(void **state)
{
	(void)state;
	unlink(file);
	return rmdir(dir);
}

static void write_file(const char *content, mode_t mode)
{
	unlink(file);
	int fd = open(file, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
	assert_true(fd >= 0);
	assert_int_equal(write(fd, content, strlen(content)), strlen(content));
	assert_int_equal(fchmod(fd, mode), 0);
	close(fd);
}

static void assert_load_fails(int error, const char *says)
{
	struct secret *s = NULL;
	why.text[0] = '\0';
	assert_int_equal(secret_load(file, &s, &why), error);
	assert_null(s);
	assert_non_null(strstr(why.text, file));
	assert_non_null(strstr(why.text, says));
	assert_null(strchr(why.text, '\n'));
}

static struct secret *loaded(void)
{
	struct secret *s = NULL;
	int rc = secret_load(file, &s, &why);
	if (rc)
		fail_msg("%s", why.text);
	return s;
}

static struct secret *secret_of(const char *content)
{
	struct secret *s = NULL;
	assert_int_equal(secret_new((struct span){content, strlen(content)}, &s), 0);
	return s;
}

struct sealed {
	uint8_t nonce[SECRET_NONCE_BYTES];
	uint8_t text[sizeof(TEXT) + SECRET_TAG_BYTES];
};

static const struct span ad = {"header", 6};

static struct sealed seal(const struct secret *s, enum secret_use use)
{
	struct sealed out = {.text = TEXT};
	secret_random(out.nonce, sizeof(out.nonce));
	secret_seal(s, use, out.nonce, ad, out.text, sizeof(TEXT));
	return out;
}

static bool opens(const struct secret *s, enum secret_use use, struct sealed in)
{
	bool ok = secret_open(s, use, in.nonce, ad, in.text, sizeof(TEXT));
	if (ok)
		assert_memory_equal(in.text, TEXT, sizeof(TEXT));
	return ok;
}

static void key_file_with_a_mode_wider_than_0600_is_refused(void **state)
{
	static const mode_t modes[] = {0644, 0640, 0604, 0660, 0666, 0700, 0610, 0601, 04600};
	(void)state;
	for (size_t i = 0; i < sizeof(modes) / sizeof(modes[0]); i++) {
		write_file(KEY, modes[i]);
		assert_load_fails(-EACCES, "0600");
	}
	write_file(KEY, 0600);
	secret_free(loaded());
	write_file(KEY, 0400);
	secret_free(loaded());
}

static void key_file_of_another_user_is_refused(void **state)
{
	(void)state;
	write_file(KEY, 0600);
	if (chown(file, geteuid() + 1, 0) != 0) {
		assert_true(errno == EPERM || errno == EINVAL);
		printf("# skip: this user can't give a file to another\n");
		skip();
	}
	assert_load_fails(-EACCES, "another user");
}

/* A final newline counts towards neither limit, unless more bytes follow it. */
static void missing_short_long_or_irregular_key_file_is_refused(void **state)
{
	(void)state;
	unlink(file);
	assert_load_fails(-ENOENT, "No such file");
	write_file("", 0600);
	assert_load_fails(-EINVAL, "at least 16 bytes");
	write_file("0123456789abcde\n", 0600);
	assert_load_fails(-EINVAL, "at least 16 bytes");
	char *huge = calloc(1, SECRET_FILE_MAX + 3);
	memset(huge, 'x', SECRET_FILE_MAX + 1);
	write_file(huge, 0600);
	assert_load_fails(-EFBIG, "too long");
	huge[SECRET_FILE_MAX] = '\n';
	write_file(huge, 0600);
	secret_free(loaded());
	huge[SECRET_FILE_MAX + 1] = 'x';
	write_file(huge, 0600);
	assert_load_fails(-EFBIG, "too long");
	free(huge);
	unlink(file);
	assert_int_equal(mkfifo(file, 0600), 0);
	assert_load_fails(-EINVAL, "not a file");
}

/* In a binary file, only one newline is dropped. A second one is part of the key. */
static void a_newline_at_the_end_of_the_file_does_not_count(void **state)
{
	(void)state;
	struct secret *plain = secret_of("\x01" KEY);
	write_file("\x01" KEY "\n", 0600);
	struct secret *with_newline = loaded();
	assert_true(opens(with_newline, SECRET_PEER, seal(plain, SECRET_PEER)));
	write_file("\x01" KEY "\n\n", 0600);
	struct secret *with_two = loaded();
	assert_false(opens(with_two, SECRET_PEER, seal(plain, SECRET_PEER)));
	secret_free(plain);
	secret_free(with_newline);
	secret_free(with_two);
}

/* Compares with direct calls to libsodium. A different key derivation, cipher or argument order
 * would change the protocol. */
static void seal_uses_the_documented_key_derivation_and_cipher(void **state)
{
	(void)state;
	static const char label[] = "tallyfs 1 frames between members";
	struct secret *s = secret_of(KEY);
	uint8_t key[32], text[64];
	unsigned long long size = 0;
	struct sealed in = seal(s, SECRET_PEER);
	crypto_generichash(key, sizeof(key), (const uint8_t *)KEY, 16, (const uint8_t *)label,
			   strlen(label));
	assert_int_equal(crypto_aead_xchacha20poly1305_ietf_decrypt(text, &size, NULL, in.text,
								    sizeof(in.text), ad.data,
								    ad.size, in.nonce, key),
			 0);
	assert_int_equal(size, sizeof(TEXT));
	assert_memory_equal(text, TEXT, sizeof(TEXT));
	secret_free(s);
}

static void seal_opens_only_with_the_same_secret_and_purpose(void **state)
{
	(void)state;
	struct secret *ours = secret_of(KEY), *theirs = secret_of("0123456789abcdeF");
	for (int sealed_for = 0; sealed_for < SECRET_USES; sealed_for++)
		for (int opened_for = 0; opened_for < SECRET_USES; opened_for++) {
			struct sealed in = seal(ours, (enum secret_use)sealed_for);
			assert_int_equal(opens(ours, (enum secret_use)opened_for, in),
					 sealed_for == opened_for);
			assert_false(opens(theirs, (enum secret_use)opened_for, in));
		}
	secret_free(ours);
	secret_free(theirs);
}

/* The test changes the nonce, the text and the tag, and then the associated data. */
static void any_changed_bit_breaks_a_seal(void **state)
{
	(void)state;
	struct secret *s = secret_of(KEY);
	const struct sealed good = seal(s, SECRET_REQUEST);
	for (size_t bit = 0; bit < sizeof(good) * 8; bit++) {
		struct sealed bad = good;
		((uint8_t *)&bad)[bit / 8] ^= (uint8_t)(1u << bit % 8);
		assert_false(opens(s, SECRET_REQUEST, bad));
	}
	struct sealed other = good;
	assert_false(secret_open(s, SECRET_REQUEST, other.nonce, (struct span){"Header", 6},
				 other.text, sizeof(TEXT)));
	other = good;
	assert_false(secret_open(s, SECRET_REQUEST, other.nonce, (struct span){"header", 5},
				 other.text, sizeof(TEXT)));
	assert_true(opens(s, SECRET_REQUEST, good));
	secret_free(s);
}

static void sealing_the_same_twice_gives_different_bytes(void **state)
{
	(void)state;
	struct secret *s = secret_of(KEY);
	struct sealed a = seal(s, SECRET_PEER), b = seal(s, SECRET_PEER);
	assert_memory_not_equal(a.nonce, b.nonce, sizeof(a.nonce));
	assert_memory_not_equal(a.text, b.text, sizeof(a.text));
	secret_free(s);
}

#define OTHER_KEY "ghijklmnopqrstuv"

static struct secret *loaded_with(const char *content)
{
	write_file(content, 0600);
	return loaded();
}

static void two_lines_are_two_keys_and_the_first_one_seals(void **state)
{
	(void)state;
	struct secret *first = secret_of(KEY), *second = secret_of(OTHER_KEY),
		      *both = loaded_with(KEY "\n" OTHER_KEY "\n");
	for (int use = 0; use < SECRET_USES; use++) {
		assert_true(opens(both, (enum secret_use)use, seal(first, (enum secret_use)use)));
		assert_true(opens(both, (enum secret_use)use, seal(second, (enum secret_use)use)));
		assert_true(opens(first, (enum secret_use)use, seal(both, (enum secret_use)use)));
		assert_false(opens(second, (enum secret_use)use, seal(both, (enum secret_use)use)));
	}
	secret_free(first);
	secret_free(second);
	secret_free(both);
}

/* Key files that predate support for two keys may hold random bytes or several lines of text. */
static void other_content_with_newlines_is_one_key(void **state)
{
	static const char *const contents[] = {KEY "\nshort", "short\n" KEY,
					       KEY "\n" OTHER_KEY "\n" KEY, KEY "\x01\n" OTHER_KEY,
					       KEY "\n\xff" OTHER_KEY};
	(void)state;
	for (size_t i = 0; i < sizeof(contents) / sizeof(contents[0]); i++) {
		struct secret *first = secret_of(KEY), *s = loaded_with(contents[i]);
		assert_false(opens(first, SECRET_PEER, seal(s, SECRET_PEER)));
		assert_false(opens(s, SECRET_PEER, seal(first, SECRET_PEER)));
		assert_true(opens(s, SECRET_PEER, seal(s, SECRET_PEER)));
		secret_free(first);
		secret_free(s);
	}
}

static bool is_same_key(const char *content, const char *other)
{
	struct secret *a = secret_of(content), *b = secret_of(other);
	const bool same = opens(a, SECRET_PEER, seal(b, SECRET_PEER)) &&
			  opens(b, SECRET_PEER, seal(a, SECRET_PEER));
	secret_free(a);
	secret_free(b);
	return same;
}

static void comments_and_blanks_in_a_text_file_are_no_part_of_a_key(void **state)
{
	(void)state;
	assert_true(is_same_key("# Ansible managed\n" KEY "\n", KEY));
	assert_true(is_same_key(KEY "\n\t# g\xc3\xa9r\xc3\xa9 par Ansible", KEY));
	assert_true(is_same_key("\xef\xbb\xbf# note\r\n\r\n " KEY "\t\r\n\n", KEY));
	assert_true(is_same_key("# new\n" KEY "\r\n\n# old\n" OTHER_KEY, KEY "\n" OTHER_KEY));
	assert_false(is_same_key(KEY " # the rest of a passphrase", KEY));
	write_file("# Ansible managed\n\n", 0600);
	assert_load_fails(-EINVAL, "comment");
}

static void every_byte_of_a_binary_key_counts(void **state)
{
	(void)state;
	assert_false(is_same_key("#\x01\n" KEY, KEY));
	assert_false(is_same_key("#\xff\n" KEY, KEY));
	assert_false(is_same_key(" \xff" KEY "\r", "\xff" KEY));
}

/* The rotation adds the new key, moves it to the front, and drops the old one. secret_reload
 * returns the number of keys. */
static void secret_reload_rotates_keys_and_refuses_an_unrelated_key(void **state)
{
	(void)state;
	struct secret *old = secret_of(KEY), *new = secret_of(OTHER_KEY), *s = loaded_with(KEY);
	write_file(KEY "\n" OTHER_KEY, 0600);
	assert_int_equal(secret_reload(s, file, &why), 2);
	assert_true(opens(old, SECRET_PEER, seal(s, SECRET_PEER)));
	write_file(OTHER_KEY "\n" KEY, 0600);
	assert_int_equal(secret_reload(s, file, &why), 2);
	assert_true(opens(new, SECRET_PEER, seal(s, SECRET_PEER)));
	assert_true(opens(s, SECRET_PEER, seal(old, SECRET_PEER)));
	write_file(OTHER_KEY, 0600);
	assert_int_equal(secret_reload(s, file, &why), 1);
	assert_false(opens(s, SECRET_PEER, seal(old, SECRET_PEER)));
	/* A reload changes nothing if the file would cut the node off, or cannot be used. */
	write_file(KEY, 0600);
	assert_int_equal(secret_reload(s, file, &why), -EINVAL);
	assert_non_null(strstr(why.text, "none of the keys in use"));
	write_file(OTHER_KEY, 0644);
	assert_int_equal(secret_reload(s, file, &why), -EACCES);
	assert_true(opens(new, SECRET_PEER, seal(s, SECRET_PEER)));
	secret_free(old);
	secret_free(new);
	secret_free(s);
}

int main(void)
{
#define STORY(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
	const struct CMUnitTest tests[] = {
		STORY(key_file_with_a_mode_wider_than_0600_is_refused),
		STORY(key_file_of_another_user_is_refused),
		STORY(missing_short_long_or_irregular_key_file_is_refused),
		STORY(a_newline_at_the_end_of_the_file_does_not_count),
		STORY(seal_uses_the_documented_key_derivation_and_cipher),
		STORY(seal_opens_only_with_the_same_secret_and_purpose),
		STORY(any_changed_bit_breaks_a_seal),
		STORY(sealing_the_same_twice_gives_different_bytes),
		STORY(two_lines_are_two_keys_and_the_first_one_seals),
		STORY(other_content_with_newlines_is_one_key),
		STORY(comments_and_blanks_in_a_text_file_are_no_part_of_a_key),
		STORY(every_byte_of_a_binary_key_counts),
		STORY(secret_reload_rotates_keys_and_refuses_an_unrelated_key),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
