/* Stand-ins for cmd/tallyctl/ext.h, with which `make check-core` links. Those that abort can be
 * reached only with a feature. */
#include "cmd/tallyctl/ext.h"

#include <stdlib.h>

#pragma GCC diagnostic ignored "-Wunused-parameter"

const struct ext_command *ext_commands(void)
{
	static const struct ext_command none = {0};

	return &none;
}

bool copy_locate(const char *path, struct copied_path *out)
{
	return false;
}

int copy_locate_variant(struct ctl *ctl, struct ctl_location *l)
{
	return CTL_DONE;
}

int copy_refuse_if_edited(const struct ctl *ctl)
{
	return CTL_DONE;
}

int copy_diff_begin(struct ctl *ctl)
{
	return CTL_CONTINUE;
}

int copy_diff(struct ctl *ctl, const char *path)
{
	abort();
}

int copy_publish_begin(struct ctl *ctl)
{
	return ctl_misuse("publish needs --to in a tallyctl without features");
}

int copy_publish(struct ctl *ctl)
{
	abort();
}

int copy_refuse_whole_publish(const char *directory, struct span path)
{
	return CTL_DONE;
}

bool recipes_print_help(const char *topic)
{
	return false;
}

void recipes_offer(const char *typed, const char *prefix, const char *other)
{
}

int wait_for_change(struct ctl *ctl, const struct awaited_change *p, json_t *result)
{
	return CTL_DONE;
}

void followers_find_laggards(struct ctl *ctl, struct span path, const struct laggards *out)
{
}

void followers_refresh(struct ctl *ctl, int endpoint, struct overview *v)
{
}

bool followers_have_problem(const struct overview_member *m)
{
	return false;
}

void followers_fetch(struct ctl *ctl, struct client_call *call, const struct overview *v,
		     struct followers *out)
{
	*out = (struct followers){0};
}

void followers_print(const struct followers *f, enum followers_part part)
{
}

void followers_add_json(const struct followers *f, const struct overview *v, json_t *object)
{
}

int followers_print_mirror(struct ctl *ctl, struct client_call *call, const struct followers *f,
			   json_t *object)
{
	abort();
}

void followers_done(struct followers *f)
{
}

bool etcd_snapshot_detect(const char *path)
{
	return false;
}

int etcd_snapshot_status(const struct ctl *ctl, const char *path)
{
	abort();
}

int etcd_snapshot_restore(const struct ctl *ctl, const char *path, const char *data,
			  const struct etcd_restore_options *o)
{
	return ctl_misuse("a tallyctl without features cannot read etcd's snapshots");
}
