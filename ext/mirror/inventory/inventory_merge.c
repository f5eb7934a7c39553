/* Merges the members' tables of mirrors into one list. A mirror that has changed its upstream can
 * have a row in several tables. A row is silent if its mirror has not been heard from recently, and
 * missing if it comes only from the roster, the cluster's record of known mirrors. */
#include "base/alloc.h"
#include "ext/mirror/inventory/inventory.h"

#include <stdlib.h>
#include <string.h>

static void inventory_append(struct inventory *c, const struct fleet_row *row)
{
	ARRAY_RESERVE(c->rows, c->capacity, c->count + 1);
	c->rows[c->count++] = *row;
}

void inventory_add(struct inventory *c, struct span rows)
{
	struct fleet_row row;

	if (rows.size == 0)
		return;
	c->pages = xreallocarray(c->pages, c->pages_count + 1, sizeof(*c->pages));
	c->pages[c->pages_count] = memcpy(xmalloc(rows.size), rows.data, rows.size);
	struct reader r = reader_over(c->pages[c->pages_count++], rows.size);
	while (fleet_row_next(&r, &row))
		inventory_append(c, &row);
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

/* Returns true if row `a` makes row `b` of the same machine obsolete. A row with another label (the
 * name of a mirror's key) replaces only a silent row, so that the holder of one key can't hide the
 * live mirrors of another. */
static bool row_replaces(const struct fleet_row *a, const struct fleet_row *b)
{
	if (strcmp(a->label.name, b->label.name) != 0)
		return fleet_row_is_silent(b) && !fleet_row_is_silent(a);
	if (a->sender.sequence == b->sender.sequence)
		return a->reached > b->reached;
	return fleet_row_is_newer(a, b);
}

/* Copies newer `on-change` reports between rows of one mirror, but not from silent to live. */
static void row_take_copies(struct fleet_row *to, const struct fleet_row *from)
{
	if (compare_by_machine(to, from) != 0 || from->copies_sequence <= to->copies_sequence ||
	    (fleet_row_is_silent(from) && !fleet_row_is_silent(to)))
		return;
	to->copies = from->copies;
	to->copies_sequence = from->copies_sequence;
}

void inventory_merge(struct inventory *c)
{
	size_t last = 0;

	if (c->count == 0)
		return;
	qsort(c->rows, c->count, sizeof(*c->rows), compare_by_machine);
	for (struct fleet_row *row = c->rows + 1; row < c->rows + c->count; row++) {
		struct fleet_row *kept = &c->rows[last];
		const bool same_machine = compare_machines(row, kept) == 0;
		row_take_copies(kept, row);
		row_take_copies(row, kept);
		if (same_machine && row_replaces(row, kept))
			*kept = *row;
		else if (compare_by_machine(row, kept) != 0 &&
			 !(same_machine && row_replaces(kept, row)))
			c->rows[++last] = *row;
	}
	c->count = last + 1;
	qsort(c->rows, c->count, sizeof(*c->rows), compare_by_label);
}

static bool same_name(const struct fleet_row *a, const struct fleet_row *b)
{
	return strcmp(a->label.name, b->label.name) == 0 &&
	       strcmp(a->sender.name, b->sender.name) == 0;
}

/* Filters the rows [first, end), which have the same label and name. It drops silent rows if one
 * row is live or the mirror was forgotten, and the roster's row if there is any other. */
static void inventory_keep(struct inventory *c, size_t first, size_t end, size_t *kept)
{
	bool hides_silent = false;

	for (size_t i = first; i < end; i++)
		hides_silent |=
			!fleet_row_is_silent(&c->rows[i]) ||
			(roster_is_missing(&c->rows[i]) && c->rows[i].refused); /* forgotten */
	for (size_t i = first; i < end; i++) {
		const struct fleet_row *row = &c->rows[i];
		if (!(hides_silent && fleet_row_is_silent(row)) &&
		    !(roster_is_missing(row) && end - first > 1))
			c->rows[(*kept)++] = *row;
	}
}

void inventory_apply_roster(struct inventory *c, struct span records)
{
	struct registry_record record;
	struct fleet_row row;
	size_t kept = 0;

	for (struct reader r = reader_over(records.data, records.size);
	     registry_next(&r, &record);) {
		if (!roster_row(&record, &row))
			continue;
		/* Until inventory_keep has dropped the row, this flag marks a forgotten mirror. */
		row.refused = record.expires_ns != 0;
		inventory_append(c, &row);
	}
	if (c->count > 0)
		qsort(c->rows, c->count, sizeof(*c->rows), compare_by_label);
	for (size_t first = 0, end = 0; first < c->count; first = end) {
		while (end < c->count && same_name(&c->rows[first], &c->rows[end]))
			end++;
		inventory_keep(c, first, end, &kept);
	}
	c->count = kept;
}

void inventory_done(struct inventory *c)
{
	for (size_t i = 0; i < c->pages_count; i++)
		free(c->pages[i]);
	free(c->pages);
	free(c->rows);
	json_decref(c->changes);
	*c = (struct inventory){0};
}
