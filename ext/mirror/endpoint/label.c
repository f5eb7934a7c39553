/* Answers the requests that make and revoke secret keys for mirrors. Each secret has a label, such
 * as site/web, and a set of permitted paths, and is derived from the secret of the parent label. A
 * grant is such a label with its paths. A definition is the stored file with the options of
 * `tallyctl adopt` for one directory (a copy); a mirror that adopts the directory reads it. */
#include "ext/mirror/endpoint/handlers.h"
#include "store/command/definitions.h"
#include "store/command/tree.h"
#include "ext/mirror/feed/keyring.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* The label and the paths that a request names. */
struct wanted {
	char label[LABEL_BYTES];
	struct mirror_paths paths;
};

/* Reads a request's label and paths. Returns false, with the error in `out`, if they are
 * invalid. */
static bool wanted_decode(const struct rpc_request *r, struct wanted *w, struct answer *out)
{
	struct reader in = reader_over(r->paths.data, r->paths.size);

	snprintf(w->label, sizeof(w->label), "%.*s", (int)r->key.size,
		 r->key.data ? (const char *)r->key.data : "");
	if (r->type != REQUEST_MIRROR_REVOKE)
		paths_decode(&in, &w->paths);
	if (strlen(w->label) == r->key.size && label_valid(w->label) && reader_done(&in))
		return true;
	answer_refuse(out, -EINVAL, "%s: not a valid label, or not valid paths", w->label);
	return false;
}

/* Reads the paths with which the label's newest secret was issued. */
static int issued_paths(struct mvcc *m, const char *label, struct mirror_paths *out)
{
	struct writer bytes = {0};
	int error = label_issued_load(m, label, &bytes);
	struct reader in = reader_over(bytes.data, bytes.size);

	if (!error)
		paths_decode(&in, out);
	writer_free(&bytes);
	return error ? error : reader_done(&in) ? 0 : -EBADMSG;
}

struct widening {
	struct mvcc *m;
	const struct mirror_paths *asked, *parent;
	struct mirror_paths *paths;
};

/* Adds the definition `r` to w->paths if its copy is in w->asked, and `r` itself in w->parent. */
static int allow_definition_if_asked(void *ctx, const struct record *r)
{
	const struct widening *w = ctx;
	char *text = definition_read(w->m, r), name[MVCC_KEY_MAX + 1];

	if (text && definition_value(definition_common_lines(text), "name", name, sizeof(name)) &&
	    paths_place(w->asked, span_of_string(name)) == PATH_INSIDE &&
	    paths_place(w->parent, r->key) == PATH_INSIDE)
		paths_add(w->paths, r->key);
	free(text);
	return 0;
}

/* Adds the definitions of the copies at or below the asked paths, and those that these paths get if
 * adopted later. A mirror works without them, so skip what the parent lacks, or does not fit. */
static void allow_own_definitions(struct widening *w)
{
	char name[MIRROR_PATHS_BYTES + 1], id[COPY_ID_BYTES], key[2 * COPY_ID_BYTES];
	size_t at = 0;

	tree_each(w->m, span_of_string(DEFINITIONS_DIR), (struct span){0}, MVCC_NEWEST,
		  allow_definition_if_asked, w);
	for (const char *path; (path = paths_next(w->asked, &at));) {
		snprintf(name, sizeof(name), "/%s", path);
		snprintf(key, sizeof(key), DEFINITIONS_DIR "/%s", copy_id_of_path(name, id));
		if (paths_place(w->parent, span_of_string(key)) == PATH_INSIDE)
			paths_add(w->paths, span_of_string(key));
	}
}

/* Replaces *k by the secret of the next label on the way down to the requested one, such as
 * site/web after site. An intermediate label gets the paths of its newest secret. The requested
 * label gets the requested paths, or else inherits its parent's. */
static int derive_next(struct mvcc *m, const struct labels *revoked, const struct wanted *w,
		       struct mirror_secret *k, struct answer *out)
{
	struct mirror_paths paths = w->paths.size > 0 ? w->paths : k->grant.paths;
	const struct label parent = k->grant.label;
	char name[LABEL_BYTES];

	label_prefix(w->label, label_depth(parent.name) + 1, name);
	int error = strcmp(name, w->label) == 0 ? 0 : issued_paths(m, name, &paths);
	if (error) {
		answer_refuse(out, error,
			      "%s is derived from the key of %s, which this node did not create: "
			      "run tallyctl mirror key %s first, or ask a mirror with that label",
			      w->label, name, name);
		return error;
	}
	if (strcmp(name, w->label) == 0 && w->paths.size > 0)
		allow_own_definitions(&(struct widening){m, &w->paths, &k->grant.paths, &paths});
	const char *slash = strrchr(name, '/');
	error = mirror_secret_derive(k, slash ? slash + 1 : name, labels_stamp(revoked, name),
				     &paths);
	if (error)
		answer_refuse(out, error, "%s can't have paths beyond those of %s", name,
			      parent.name);
	return error;
}

/* Replaces *k, a secret of this node, by the secret for the requested label and paths. */
static int derive_wanted(struct mvcc *m, const struct wanted *w, struct mirror_secret *k,
			 struct answer *out)
{
	const char *own = k->grant.label.name; /* This follows *k as it is derived. */
	struct labels revoked = {0};
	int error = labels_load(m, &revoked);

	if (error)
		answer_refuse(out, error, "cannot read the labels: %s", strerror(-error));
	else if (own[0] && !label_is_below(w->label, own))
		answer_refuse(out, error = -EACCES,
			      "this mirror creates keys only below its own label, such as %s/%s",
			      own, strrchr(w->label, '/') ? strrchr(w->label, '/') + 1 : w->label);
	else if (labels_revoked(&revoked, &k->grant.label))
		answer_refuse(out, error = -EKEYREVOKED, "the key of this mirror is revoked");
	while (!error && strcmp(own, w->label) != 0)
		error = derive_next(m, &revoked, w, k, out);
	labels_done(&revoked);
	return error;
}

/* Unless the cluster has already recorded the label with these paths, asks the client to
 * record them with REQUEST_MIRROR_ISSUE. */
static void ask_to_record(struct mvcc *m, const struct grant *g, struct answer *out)
{
	struct mirror_paths recorded;
	struct writer w = {0};

	if (issued_paths(m, g->label.name, &recorded) == 0 && paths_equal(&recorded, &g->paths))
		return;
	paths_encode(&w, &g->paths);
	out->head.paths_to_record = (struct span){memcpy(out->extra, w.data, w.size), w.size};
	writer_free(&w);
}

/* Answers with the mirror's secret (two during a rotation), or with a join token if a TTL is
 * given. */
static void answer_key(struct store *s, const struct rpc_request *r, const struct wanted *w,
		       handler_token_fn *answer_token, struct answer *out)
{
	struct mirror_secret keys[SECRET_KEYS_MAX];
	const unsigned count = keyring_secrets(store_settings(s)->keyring, keys);
	struct answer ignored = {0};

	if (derive_wanted(store_mvcc(s), w, &keys[0], out) != 0) {
		keyring_secrets_wipe(keys);
		return;
	}
	if (r->ttl_s > 0) {
		answer_token(s, r, &keys[0], out);
	} else {
		mirror_secret_format(&keys[0], &out->text);
		if (count > 1 && derive_wanted(store_mvcc(s), w, &keys[1], &ignored) == 0)
			mirror_secret_format(&keys[1], &out->text);
	}
	if (!out->head.error && store_settings(s)->secret) /* Only members have it. */
		ask_to_record(store_mvcc(s), &keys[0].grant, out);
	answer_free(&ignored);
	keyring_secrets_wipe(keys);
}

void handler_mirror_key(struct store *s, const struct rpc_request *r,
			handler_token_fn *answer_token, struct answer *out)
{
	struct wanted w;

	if (!store_settings(s)->keyring)
		answer_refuse(out, -EINVAL,
			      "mirrors need the cluster's key: start this node with secret=");
	else if (wanted_decode(r, &w, out))
		answer_key(s, r, &w, answer_token, out);
}

int handler_label_command(struct store *s, const struct rpc_request *r, struct command *c,
			  struct answer *out)
{
	struct wanted w;

	(void)s;
	if (!wanted_decode(r, &w, out))
		return -EINVAL;
	c->type = COMMAND_LABEL;
	c->label.action = r->type == REQUEST_MIRROR_ISSUE ? LABEL_ISSUE : LABEL_REVOKE;
	c->label_name = r->key;
	c->value = r->paths;
	return 0;
}

/* Answers a write to the labels or the registry. For an unknown label, lists the existing ones. */
void handler_label_done(struct store *s, const struct rpc_request *r,
			const struct command_result *result, struct answer *out)
{
	const int error = result->error;

	if (error == -ENOSPC && r->type == REQUEST_REGISTER) {
		answer_refuse(out, error,
			      "the cluster remembers too many tokens or mirrors: see "
			      "tallyctl token list, and revoke some");
	} else if (error == -ENOENT) {
		out->head.error = error;
		labels_issued(store_mvcc(s), &out->text);
	} else if (error == -ENOSPC && r->type == REQUEST_MIRROR_ISSUE) {
		answer_refuse(out, error, "the cluster has %u labels already: use one of them",
			      LABELS_ISSUED_MAX);
	} else if (error == -ENOSPC) {
		answer_refuse(out, error,
			      "too many labels are revoked: revoke their parent label instead");
	} else if (error) {
		answer_refuse(out, error, "%s: %s", request_type_name(r->type),
			      handler_error_text(error));
	} else {
		out->head.revision = result->revision;
	}
}
