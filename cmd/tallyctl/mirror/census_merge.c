/* Merges several members' tables of mirrors. A mirror that has changed its upstream can have a row
 * in more than one table. */
#include "base/alloc.h"
#include "cmd/tallyctl/mirror/census.h"

#include <stdlib.h>
#include <string.h>

void census_add(struct census *c, struct span rows)
{
	struct reader r = reader_over(rows.data, rows.size);
	struct fleet_row row;

	while (fleet_row_next(&r, &row)) {
		if (c->count == c->capacity) {
			c->capacity = 2 * c->capacity + 64;
			c->rows = xreallocarray(c->rows, c->capacity, sizeof(row));
		}
		c->rows[c->count++] = row;
	}
}

static int compare_machines(const struct fleet_row *a, const struct fleet_row *b)
{
	const int order = strcmp(a->sender.name, b->sender.name);

	return order ? order : (a->sender.id > b->sender.id) - (a->sender.id < b->sender.id);
}

static int compare_by_machine(const void *x, const void *y)
{
	const struct fleet_row *a = x, *b = y;
	const int order = compare_machines(a, b);

	return order ? order : strcmp(a->label.name, b->label.name);
}

static int compare_by_label(const void *x, const void *y)
{
	const struct fleet_row *a = x, *b = y;
	const int order = strcmp(a->label.name, b->label.name);

	return order ? order : compare_machines(a, b);
}

/* Returns true if row `a` makes row `b` of the same machine obsolete. A row of another label
 * replaces only a silent row. So the holder of one key can't hide the live mirrors of another
 * key. */
static bool row_replaces(const struct fleet_row *a, const struct fleet_row *b)
{
	if (strcmp(a->label.name, b->label.name) != 0)
		return fleet_row_is_silent(b) && !fleet_row_is_silent(a);
	if (a->sender.sequence == b->sender.sequence)
		return a->reached > b->reached;
	return fleet_row_is_newer(a, b);
}

void census_merge(struct census *c)
{
	size_t last = 0;

	if (c->count == 0)
		return;
	qsort(c->rows, c->count, sizeof(*c->rows), compare_by_machine);
	for (const struct fleet_row *row = c->rows + 1; row < c->rows + c->count; row++) {
		struct fleet_row *kept = &c->rows[last];
		const bool same_machine = compare_machines(row, kept) == 0;
		if (same_machine && row_replaces(row, kept))
			*kept = *row;
		else if (compare_by_machine(row, kept) != 0 &&
			 !(same_machine && row_replaces(kept, row)))
			c->rows[++last] = *row;
	}
	c->count = last + 1;
	qsort(c->rows, c->count, sizeof(*c->rows), compare_by_label);
}

void census_done(struct census *c)
{
	free(c->rows);
	*c = (struct census){0};
}
