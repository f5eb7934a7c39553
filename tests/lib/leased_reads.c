/* leased_reads.c: implements leased_reads.h. */
#include "tests/lib/leased_reads.h"

#include "base/burst.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"

#include <stdlib.h>
#include <string.h>
#include <time.h>

struct counter {
	const char *file;
	long first;
};

static bool has_risen(void *ctx)
{
	static const char name[] = "\ntallyfs_leased_reads_total ";
	struct counter *counter = ctx;
	char text[256 << 10];

	/* The questions must not form a burst. */
	nanosleep(&(struct timespec){.tv_nsec = 2 * BURST_GAP_NS}, NULL);
	if (file_read(counter->file, text, sizeof(text)) <= 0 || !strstr(text, name))
		return false;
	long count = strtol(strstr(text, name) + strlen(name), NULL, 10);
	if (counter->first < 0)
		counter->first = count;
	return count > counter->first;
}

bool leased_reads_await(const struct cluster *c, int i)
{
	struct counter counter = {path("%s/@metrics", c->nodes[i].mount), -1};
	return wait_until(has_risen, &counter, CLUSTER_WAIT_MS);
}
