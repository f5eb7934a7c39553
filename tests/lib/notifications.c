/* notifications.c: preloads tests/cluster/no_notifications.c into the daemons. */
#include "tests/lib/notifications.h"

#include "tests/lib/files.h"

#include <stdlib.h>
#include <string.h>

struct cluster *cluster_up_without_notifications(int count, const char *options)
{
	const char *binary = tallyfs_binary(), *slash = strrchr(binary, '/'),
		   *asan = getenv("ASAN_OPTIONS");

	cluster_require();
	if (asan)
		setenv("ASAN_OPTIONS", path("%s:verify_asan_link_order=0", asan), 1);
	struct cluster *c = cluster_new(count, options);
	assert_non_null(realpath(
		path("%.*s/tests/cluster/no_notifications.so", (int)(slash - binary), binary),
		c->preload));
	cluster_start(c);
	return c;
}
