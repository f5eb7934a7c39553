/* order.c: draws the scene, the programs, the pauses and the remote changes of each order. */
#include "tests/kernel/order.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <fcntl.h>

#define PROGRAMS_MAX 2
#define CHANGES_MAX 3
/* No real process has such an id, so the daemon learns nothing from /proc. */
#define FIRST_PID 5000000

static const struct scene *const scenes[] = {
	&scene_files,   &scene_directories, &scene_directories, &scene_saves,
	&scene_saves,   &scene_appends,     &scene_rights,      &scene_locks,
	&scene_creates, &scene_outage,      &scene_renames,     &scene_labels,
	&scene_reopens, &scene_held_counts, &scene_numbers,     &scene_stable_numbers};

struct order order;

static struct totals *sums;
static struct state {
	const struct scene *scene;
	unsigned changes_left;
	unsigned change_odds; /* A change comes at one of this many occasions. */
	bool changing;
	unsigned last_number;
	size_t strings_size;
	char strings[8192];
} state;

/* --- What scenes share --- */

const char *order_format(const char *format, ...)
{
	char *text = state.strings + state.strings_size;
	va_list arguments;

	va_start(arguments, format);
	state.strings_size +=
		vsnprintf(text, sizeof(state.strings) - state.strings_size, format, arguments) + 1;
	va_end(arguments);
	REQUIRE(state.strings_size < sizeof(state.strings), "the order has too many strings");
	return text;
}

unsigned order_number(void)
{
	return ++state.last_number;
}

const char *order_new_name(const char *dir)
{
	return order_format("%s/n%u", dir, order_number());
}

const char *order_new_text(void)
{
	char letters[16] = {0};
	size_t size = 4 + 4 * draw(3);

	memset(letters, 'A' + order_number() - 1, size);
	return order_format("<%s>", letters);
}

bool text_is_whole(const char *text, size_t size)
{
	return size > 2 && text[0] == '<' && text[size - 1] == '>' &&
	       strspn(text + 1, (char[]){text[1], 0}) == size - 2;
}

uint64_t order_read_floor(void)
{
	return setup.serial ? order.first_revision : remote_revision();
}

bool order_file_had(const char *text, size_t size, uint64_t since)
{
	for (uint64_t revision = remote_revision(); revision >= since; revision--) {
		struct version v = remote_read(order.file, revision);
		if (v.size == size && memcmp(v.text, text, size) == 0)
			return true;
	}
	return false;
}

int order_require_success(int result, const char *call)
{
	REQUIRE(result >= 0, "%.*s fails with %s", (int)strcspn(call, "("), call,
		result_name(result));
	return result;
}

void change_rewrite(void)
{
	remote_save(order.file, order_new_text());
}

void change_replace(void)
{
	const char *name = order_new_name(order.top);

	remote_save(name, order_new_text());
	remote_rename(name, order.file, 0);
}

/* --- Playing --- */

static void maybe_change(void)
{
	void (*change)(void) = NULL;

	if (draw(200) == 0)
		cache_drop();
	if (state.changing || !state.changes_left || draw(state.change_odds))
		return;
	while (!change)
		change = state.scene->changes[draw(CHOICES_MAX)];
	state.changes_left--;
	sums->changes++;
	state.changing = true;
	change();
	state.changing = false;
}

static void count_request(uint32_t opcode)
{
	(void)opcode;
	sums->requests++;
}

static void *run_caller(void *caller)
{
	for (uint64_t left = 1 + draw(PROGRAMS_MAX); left > 0; left--) {
		void (*program)(const struct caller *c) = NULL;
		while (!program)
			program = state.scene->programs[draw(CHOICES_MAX)];
		task_sleep(draw(draw(20) ? MS : 2 * SECOND));
		maybe_change();
		program(caller);
	}
	return NULL;
}

/* On a quiet mount of either kind, a new process must read what the store has. */
static void read_quietly(uint32_t pid)
{
	const struct caller c = {.name = 'q', .pid = pid, .sent = count_request};
	struct version stored = remote_read(order.file, 0);
	struct open_file f;
	char text[PAGE_BYTES];

	MUST(sys_open(&c, order.file, O_RDONLY, &f));
	size_t size = MUST(sys_read(&c, &f, text));
	REQUIRE(size == stored.size && memcmp(text, stored.text, size) == 0,
		"the quiet mount shows %s, but the store has %s", text, stored.text);
	MUST(sys_close(&c, &f));
}

static void make_tree(unsigned number)
{
	order.top = order_format("t%u", number);
	order.live = order_format("%s/live", order.top);
	order.dir = draw(4) ? order.live : order_format("%s/sub", order.live);
	order.file = order_format("%s/f", order.dir);
	remote_mkdir(order.top);
	remote_mkdir(order.live);
	if (order.dir != order.live)
		remote_mkdir(order.dir);
	change_rewrite();
	order.first_revision = remote_revision();
}

static void play_order(unsigned number)
{
	const struct scene *scene = scenes[draw(COUNT(scenes))];
	uint32_t pid = FIRST_PID + 4 * number;
	struct caller callers[2];
	struct task *tasks[COUNT(callers)];

	state = (struct state){.scene = scene, .changes_left = 1 + draw(CHANGES_MAX)};
	state.change_odds = 3 << draw(4);
	trace("order %u: %s, %s, protocol 7.%u", number, scene->name,
	      setup.serial ? "serial" : "linearizable", setup.protocol);
	tasks_shuffle();
	make_tree(number);
	if (scene->begin)
		scene->begin();
	if (draw(4))
		read_quietly(pid++);
	for (size_t i = 0; i < COUNT(callers); i++) {
		callers[i] = (struct caller){'a' + i, pid++, scene->uid ?: OWNER * draw(2),
					     maybe_change, count_request};
		trace("%c is user %u", callers[i].name, callers[i].uid);
		tasks[i] = task_start(run_caller, &callers[i]);
	}
	for (size_t i = 0; i < COUNT(callers); i++)
		task_join(tasks[i]);
	wire_drain();
	task_sleep(100 * MS);
	if (scene->end)
		scene->end();
	read_quietly(pid);
	cache_drop();
	wire_drain();
}

static void play_orders(void *totals)
{
	sums = totals;
	for (unsigned number = 0; number < ORDERS_PER_SEED; number++) {
		trace_clear();
		play_order(number);
		sums->orders++;
	}
	trace_clear();
	sums->checksum = trace_checksum();
}

bool orders_play(uint64_t seed, struct totals *totals)
{
	static const uint32_t protocols[] = {PROTOCOL_OLDEST, PROTOCOL_PRUNE, PROTOCOL_ONE_LOOKUP};
	const struct setup s = {.seed = seed,
				.protocol = protocols[seed % COUNT(protocols)],
				.serial = seed % 2 == 0,
				.play = play_orders};

	return daemon_run(&s, totals, sizeof(*totals));
}
