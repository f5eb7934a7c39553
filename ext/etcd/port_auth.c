/* Handles `tallyctl etcd-auth`. Authentication is on or off for each root (etcd_root=) of keys. */
#include "ext/etcd/apply/commands.h"
#include "ext/etcd/port_auth.h"
#include "ext/etcd/users/change.h"
#include "store/replica/ext_io.h"

#include <errno.h>
#include <sys/stat.h>

/* Returns true if users other than the owner may enter `root` (an etcd_root=) and every directory
 * above it. With an ACL, the group's bits are its mask. */
static bool root_admits_others(struct mvcc *m, struct span root)
{
	bool admits = true;

	for (size_t size = 0; size <= root.size && admits; size++) {
		struct record dir = {0};
		if (size > 0 && size < root.size && ((const char *)root.data)[size] != '/')
			continue;
		admits = mvcc_get(m, (struct span){root.data, size}, MVCC_NEWEST, &dir) == 0 &&
			 dir.mode & (S_IXGRP | S_IXOTH);
		record_done(&dir);
	}
	return admits;
}

/* Lists each etcd_root= with authentication on, and whether other local users may enter it. */
void handler_port_auth(struct store *s, const struct rpc_request *r, struct answer *out)
{
	struct writer roots = {0};

	(void)r;
	auth_table_enabled_roots(store_auth(s), &roots);
	for (struct reader in = reader_over(roots.data, roots.size); reader_left(&in) > 0;) {
		const struct span root = reader_bytes(&in, MVCC_KEY_MAX);
		writer_bytes(&out->text, root.data, root.size);
		writer_u8(&out->text, root_admits_others(store_mvcc(s), root));
		out->head.count++;
	}
	writer_free(&roots);
}

/* Builds the command that forces authentication off for the etcd_root= in r->key. */
int handler_port_auth_command(struct store *s, const struct rpc_request *r, struct command *c,
			      struct answer *out)
{
	(void)s;
	if (r->key.size > 0 && !command_key_valid(r->key)) {
		answer_refuse(out, -EINVAL,
			      "etcd-auth: authentication is not enabled for that directory");
		return -EINVAL;
	}
	c->type = COMMAND_AUTH;
	c->key = r->key;
	c->value = auth_change_force_disable();
	return 0;
}

void handler_port_auth_done(struct store *s, const struct rpc_request *r,
			    const struct command_result *result, struct answer *out)
{
	(void)s, (void)r;
	if (result->error)
		answer_refuse(out, result->error, "etcd-auth: %s",
			      handler_error_text(result->error));
	else
		out->head.revision = result->revision;
}

struct auth_table *store_auth(struct store *s)
{
	return store_ext_tables(s) ? &store_ext_tables(s)->etcd->table : NULL;
}
