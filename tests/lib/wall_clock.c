/* wall_clock.c: implements the functions that wall_clock.h describes. */
#include "tests/lib/wall_clock.h"

#include "tests/lib/files.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

void wall_clocks(struct cluster *c)
{
	cluster_preload(c, "cluster/wrong_clock");
	for (int i = 0; i < c->count; i++)
		wall_clock_set(c, i, 0);
}

void wall_clock_set(const struct cluster *c, int node, long ahead_s)
{
	char text[32];
	const char *next = path("%s/clock", c->dir);
	snprintf(text, sizeof(text), "%ld", ahead_s);
	assert_int_equal(file_write(next, text), 0);
	assert_int_equal(rename(next, path("%s/clock%d", c->dir, node)), 0);
}
