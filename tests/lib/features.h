/* features.h: the helpers that build on ext/. `make check-core` links the tests without them. */
#ifndef TALLY_TESTS_LIB_FEATURES_H
#define TALLY_TESTS_LIB_FEATURES_H

#include "base/codec.h"

struct keyring;
struct mirror_secret;

/* Loads a mirror's keyring from a temporary file with this key. Returns 0 or a negative errno. */
int keyring_new_of(const struct mirror_secret *key, struct keyring **out);
/* Encodes a transaction that puts `pairs`, which are length-prefixed keys and values in turn. The
 * caller frees the result. */
struct writer txn_of_pairs(const struct writer *pairs);
/* Ends the keeper of this data directory, if it has one. */
void end_keeper(const char *data);

#endif
