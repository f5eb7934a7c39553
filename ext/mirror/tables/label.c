/* label.c: applies COMMAND_LABEL, which issues or revokes a label (the hierarchical name under
 * which a mirror gets access). It also sets the random "birth" number that distinguishes this
 * cluster from a wiped one, and changes the registry of join tokens and mirrors. A table records
 * the revoked labels, each with the time ("stamp") of its revocation. */
#include "ext/mirror/tables/label.h"
#include "ext/mirror/tables/registry.h"

#include <errno.h>
#include <string.h>

/* Checks the encoded paths (c->value) that a label may read. An issued label may be issued again,
 * but a new one must fit within LABELS_ISSUED_MAX. */
static int plan_issue(struct plan *p, const struct command *c)
{
	struct writer names = {0};

	if (c->value.size == 0 || c->value.size > LABEL_PATHS_BYTES_MAX)
		return -EINVAL;
	int error = plan_check_read(p, label_issued_load(p->m, p->ext->label->name, NULL));
	if (error != -ENOENT)
		return error;
	const int count = labels_issued(p->m, &names);
	writer_free(&names);
	if (count < 0)
		return plan_check_read(p, count);
	return count < (int)LABELS_ISSUED_MAX ? 0 : -ENOSPC;
}

/* Returns the depth of the deepest issued label among `name` and the labels above it, or 0. */
static int issued_depth(struct plan *p, const char *name)
{
	char above[LABEL_BYTES];

	for (unsigned depth = label_depth(name); depth > 0; depth--) {
		label_prefix(name, depth, above);
		int error = plan_check_read(p, label_issued_load(p->m, above, NULL));
		if (error != -ENOENT)
			return error ? error : (int)depth;
	}
	return 0;
}

/* Plans a revocation. A mirror can derive any number of labels that the cluster has not issued.
 * Revoking those may fill only a part of the table, so that room remains to revoke each issued
 * label. */
static int plan_revoke(struct plan *p)
{
	struct plan_label *l = p->ext->label;
	const int depth = issued_depth(p, l->name);

	if (depth <= 0)
		return depth < 0 ? depth : -ENOENT;
	if ((unsigned)depth < label_depth(l->name) && labels_stamp(&l->table, l->name) == 0 &&
	    l->table.count >= LABELS_REVOKED_MAX - LABELS_ISSUED_MAX)
		return -ENOSPC;
	labels_revoke(&l->table, l->name, (uint64_t)p->time_ns);
	return 0;
}

/* Sets the cluster's birth number, unless it has one already. */
static int plan_birth(struct plan *p, const struct command *c)
{
	if (p->ext->label->table.birth == 0) {
		p->ext->label->table.birth = c->label.birth;
		p->ext->label->table.version++;
	}
	return 0;
}

/* Plans to change the registry record named c->label_name. */
static int plan_register(struct plan *p, const struct command *c)
{
	const struct registry_record change = {c->label_name, c->label.expires_ns, c->value};

	if (c->label_name.size == 0 || c->label_name.size > REGISTRY_NAME_BYTES)
		return -EINVAL;
	int error = registry_plan(p->m, &change, &p->ext->label->table, (uint64_t)p->time_ns,
				  &p->ext->label->page);
	return error == -ENOSPC ? error : plan_check_read(p, error);
}

int apply_label(struct plan *p, const struct command *c)
{
	struct plan_label *l = p->ext->label;
	int error = plan_check_read(p, labels_load(p->m, &l->table));

	if (error)
		return error;
	l->command = c;
	if (c->label.action == LABEL_BIRTH)
		return plan_birth(p, c);
	if (c->label.action == LABEL_REGISTER)
		return plan_register(p, c);
	if (c->label_name.size == 0 || c->label_name.size >= sizeof(l->name))
		return -EINVAL;
	*(char *)mempcpy(l->name, c->label_name.data, c->label_name.size) = '\0';
	if (!label_valid(l->name))
		return -EINVAL;
	return c->label.action == LABEL_ISSUE ? plan_issue(p, c) : plan_revoke(p);
}

void plan_commit_label(struct plan *p)
{
	const struct plan_label *l = p->ext->label;

	if (l->command && l->command->label.action == LABEL_ISSUE)
		label_issued_store(p->m, l->name, l->command->value);
	else if (l->command && l->command->label.action == LABEL_REGISTER)
		registry_store(p->m, l->command->label_name, &l->page);
	else if (l->command)
		labels_store(p->m, &l->table);
}

void plan_reset_label(struct plan *p)
{
	labels_done(&p->ext->label->table);
	writer_free(&p->ext->label->page);
	p->ext->label->command = NULL;
}
