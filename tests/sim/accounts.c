/* Implements accounts.h. A name is one letter. */
#include "tests/sim/accounts.h"

#include "store/owners/accounts.h"
#include "tests/sim/checks.h"
#include "tests/sim/clients.h"

#include <string.h>

#define NAMES 26u
#define NUMBERS 12u

static uint64_t seen[NAMES]; /* The cluster ID of each name, or 0. */

void accounts_begin(void)
{
	memset(seen, 0, sizeof(seen));
}

static void check_binding(struct machine *m, const struct account *a)
{
	const unsigned name = (unsigned)(*(const char *)a->name.data - 'a');

	for (unsigned i = 0; i < NAMES; i++)
		if (seen[i] && (seen[i] == a->number) != (i == name))
			violated("machine %u gives the account %c the ID %llu, but %c has had %llu",
				 m->number, 'a' + name, (unsigned long long)a->number, 'a' + i,
				 (unsigned long long)seen[i]);
	seen[name] = a->number;
}

/* `bound` is a name that the table must have, or empty. */
static void check_table(struct machine *m, struct span bound)
{
	struct accounts *table;

	if (accounts_load(store_mvcc(m->store), &table) != 0) /* The disk may have failed. */
		return;
	for (size_t i = 0; i < table->count; i++)
		if (table->all[i].kind == ACCOUNT_USER)
			check_binding(m, &table->all[i]);
	if (bound.size > 0 && !accounts_find(table, ACCOUNT_USER, bound))
		violated("machine %u lacks an account that it has bound", m->number);
	if (table->count > 0)
		happened(store_mirror(m->store) ? HAPPENED_accounts_mirrored
						: HAPPENED_accounts_read,
			 m->number, table->count, 0);
	accounts_free(table);
}

void accounts_check(struct machine *m)
{
	check_table(m, (struct span){0});
}

static int submit(struct machine *m, enum account_kind kind, uint64_t number, struct span name)
{
	struct command c = {.type = COMMAND_ACCOUNTS, .write.truncate_to = COMMAND_NO_TRUNCATE};
	struct command_result result;
	struct writer list = {0};

	accounts_add(&list, kind, number, name);
	c.value = span_of_writer(&list);
	const int error = clients_submit(m, &c, &result, NULL);
	writer_free(&result.reply);
	writer_free(&list);
	return error;
}

void accounts_bind_any(struct machine *m)
{
	const char letter = (char)('a' + draw_below(NAMES));
	const struct span name = {&letter, 1};

	if (store_format(m->store) < FORMAT_OWNER_NAMES)
		return;
	if (submit(m, ACCOUNT_MEMBER, 0, span_of_string("n1")) == 0 && !m->stopping &&
	    submit(m, ACCOUNT_USER, 1000 + draw_below(NUMBERS), name) == 0 && !m->stopping)
		check_table(m, name);
}
