/* notifications.c: preloads libraries that intercept notifications into the daemons. */
#include "tests/lib/notifications.h"

#include "tests/lib/files.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static struct cluster *cluster_up_with(const char *library, int count, const char *options)
{
	const char *asan = getenv("ASAN_OPTIONS");

	skip_unless_mounts_work();
	if (asan)
		setenv("ASAN_OPTIONS", formatted("%s:verify_asan_link_order=0", asan), 1);
	struct cluster *c = cluster_new(count, options);
	snprintf(c->preload, sizeof(c->preload), "%s",
		 preload_library(path("cluster/%s", library)));
	cluster_start(c);
	return c;
}

struct cluster *cluster_up_without_notifications(int count, const char *options)
{
	return cluster_up_with("no_notifications", count, options);
}

struct cluster *cluster_up_with_gate(int count, const char *options)
{
	return cluster_up_with("stalled_invalidation", count, options);
}

struct cluster *cluster_up_with_late_entry(int count, const char *options)
{
	return cluster_up_with("late_entry", count, options);
}

struct cluster *cluster_up_with_discarded_attr(int count, const char *options)
{
	return cluster_up_with("discarded_attr", count, options);
}
