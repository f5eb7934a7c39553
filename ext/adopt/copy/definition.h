/* definition.h: the definition of one copy, as one member sees it, and the rules by which `adopt`
 * combines it with that member's options. store/command/definitions.h has the format.
 *
 * The functions are pure. definitions.h reads and writes the cluster's definitions. */
#ifndef TALLY_EXT_ADOPT_COPY_DEFINITION_H
#define TALLY_EXT_ADOPT_COPY_DEFINITION_H

#include "ext/adopt/copy/options.h"

struct definition {
	char id[COPY_ID_BYTES]; /* The name of its file. */
	/* The content of that file, with a NUL. It is empty once the definition is deleted. The
	 * other fields don't borrow from it, so they stay valid when it changes. */
	struct writer text;
	struct copy_options common;
	bool listed; /* True if the member should follow the copy. */
	/* The member's deliberate differences. Its patterns are in addition to the common ones. */
	struct copy_options own;
	unsigned own_keys;
	/* `own` over `common`: what the member's options file should have. If `wanted.problem` is
	 * set, the definition is from a newer version, and no other option can be trusted. */
	struct copy_options wanted;
};

/* Returns `out` with the ID of the definition of the copy `name`. */
const char *definition_id(const char *name, char out[COPY_ID_BYTES]);
/* Fills in a zeroed definition from d->text. An empty `member` is never listed. */
void definition_parse(struct definition *d, const char *member);
/* Fills in a zeroed definition that has the options `common`, and lists nobody. */
void definition_create(struct definition *d, const struct copy_options *common);
void definition_free(struct definition *d);

/* Lists the member for a copy that it has adopted without the definition, as in 0.8.0. Its paths
 * and --edits count as deliberate differences, and others do not. `d` then borrows from `o`. */
void definition_enlist(struct definition *d, const struct copy_options *o);

/* Where the options that are typed with `adopt` apply. */
enum definition_scope {
	SCOPE_DEFAULT, /* For everybody, but a machine's first adopt can't change the definition. */
	SCOPE_LOCAL,   /* --local */
	SCOPE_ALL,     /* --all */
};

struct definition_request {
	enum definition_scope scope;
	unsigned typed;              /* The keys that the command line has set. */
	unsigned kept;               /* Further keys that must not be taken from the definition. */
	const char *const *patterns; /* The values of --exclude, if `typed` has that key. */
	bool is_first;               /* True if the machine does not have the copy yet. */
};

/* Makes the options `o`, which have the typed values, agree with the definition. Typed keys go into
 * `d`, and the others are taken from it, so each then borrows from the other. Returns 0, or the
 * keys in which a first adopt contradicts the definition. Only `o` has changed in that case. */
unsigned definition_merge(struct definition *d, struct copy_options *o,
			  const struct definition_request *r);

/* The following functions change only d->text. */

/* Stores d->common, and lists `member` with d->own. */
void definition_encode(struct definition *d, const char *member);
/* Lists `member` with the same differences as `model`, who must be listed. */
void definition_list_like(struct definition *d, const char *member, const char *model);
void definition_unlist(struct definition *d, const char *member);

bool definition_lists(const struct definition *d, const char *member);
/* Copies the next listed name to `out`, or returns false. *at starts at 0. */
bool definition_next_member(const struct definition *d, size_t *at, char out[STORE_NAME_MAX]);

#endif
