/* Implements mirror_keys.h. The paths are chosen so that the clients' renames and links cross their
 * border. */
#include "tests/lib/features.h"
#include "tests/lib/shorthand.h"
#include "tests/sim/mirror_keys.h"

#include <stdlib.h>
#include <string.h>

#define LEAF_PATHS "k0", "k2", "k3", "k5", "linked/0", "linked/1", "pair/a", "s0", "s1", "tree"

struct mirror_keys mirror_keys;

/* Replaces *key by its child with these paths, which end with NULL, and returns its keyring. */
static struct keyring *derive(struct mirror_secret *key, const char *component,
			      const char *const *names)
{
	struct mirror_paths paths = {0};
	struct keyring *keyring;

	for (; *names; names++)
		if (paths_add(&paths, (struct span){*names, strlen(*names)}) != 0)
			abort();
	if (mirror_secret_derive(key, component, 0, &paths) != 0 ||
	    keyring_new_of(key, &keyring) != 0)
		abort();
	return keyring;
}

static void derive_site(const char *const *paths, struct site_keys *out)
{
	struct mirror_secret keys[SECRET_KEYS_MAX];

	keyring_secrets(mirror_keys.member, keys);
	out->site = derive(&keys[0], "site", paths);
	out->leaf = derive(&keys[0], "leaf", (const char *[]){LEAF_PATHS, NULL});
}

void mirror_keys_setup(void)
{
	static const char content[] = "the secret of the simulated cluster";
	struct secret *secret;

	if (secret_new((struct span){content, strlen(content)}, &secret) != 0)
		abort();
	mirror_keys.member = keyring_of_member(secret);
	derive_site((const char *[]){NULL}, &mirror_keys.whole_tree);
	derive_site((const char *[]){LEAF_PATHS, "k4", "leased", "linked/2", "pair", "s2", NULL},
		    &mirror_keys.most_paths);
}
