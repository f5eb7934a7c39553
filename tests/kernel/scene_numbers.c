/* scene_numbers.c: one inode number never stands for two contents, and the number changes for no
 * other reason (fs/writeback/renumber.h). */
#include "tests/kernel/order.h"
#include "tests/kernel/walk.h"

#include <fcntl.h>
#include <string.h>
#include <sys/file.h>

static uint64_t number_of_descriptor(const struct caller *c, const struct open_file *f)
{
	struct fuse_attr attr;

	MUST(walk_attributes(c, f->dentry->node, ATTR_ALL, NULL, &attr));
	return attr.ino;
}

static uint64_t number_of_name(const struct caller *c)
{
	struct fuse_attr attr;

	MUST(sys_stat(c, order.file, &attr));
	return attr.ino;
}

/* --- A cached descriptor is reopened when its content is old --- */

/* The number of descriptors that are open for writing or locked, and of all that ever were. */
static unsigned writers, writers_begun;

/* Works like nginx with open_file_cache: it keeps using a descriptor as long as the name shows the
 * number that the descriptor had at first. */
static void serve_from_cache(const struct caller *c)
{
	struct open_file f;
	char text[PAGE_BYTES];

	MUST(sys_open(c, order.file, O_RDONLY, &f));
	uint64_t number = number_of_descriptor(c, &f);
	for (int request = 0; request < 3; request++) {
		unsigned writers_ended = writers_begun - writers;
		task_sleep(draw(MS));
		uint64_t since = remote_revision();
		/* A serial mount may lag, and a close(2) returns before its RELEASE is handled. */
		if (setup.serial || writers_begun)
			task_sleep(100 * MS);
		if (number_of_name(c) != number)
			break;
		size_t size = MUST(sys_read(c, &f, text));
		REQUIRE(writers_begun > writers_ended || order_file_had(text, size, since),
			"%c reads the old content %s, and the name has the same number", c->name,
			text);
	}
	MUST(sys_close(c, &f));
}

/* While such a descriptor is open, the number stays. It must change afterwards. */
static void write_nothing(const struct caller *c)
{
	struct open_file f;

	writers++;
	writers_begun++;
	MUST(sys_open(c, order.file, O_RDWR, &f));
	task_sleep(draw(2 * MS));
	MUST(sys_close(c, &f));
	writers--;
}

static void begin_numbers(void)
{
	writers_begun = 0;
}

static void change_mode(void)
{
	remote_chmod(order.file, draw(2) ? 0777 : 0666);
}

/* The number must not change back when the kernel forgets the file. */
static void require_number_survives_eviction(void)
{
	const struct caller c = {.name = 'q', .pid = 4999999};
	uint64_t number = number_of_name(&c);

	cache_drop();
	wire_drain();
	REQUIRE(number_of_name(&c) == number, "the number changes when the inode is evicted");
}

const struct scene scene_numbers = {
	.name = "numbers",
	.programs = {serve_from_cache, serve_from_cache, serve_from_cache, write_nothing},
	.changes = {change_rewrite, change_rewrite, change_rewrite, change_replace, change_mode},
	.begin = begin_numbers,
	.end = require_number_survives_eviction,
};

/* --- The number stays while the file is open for writing or locked --- */

static const struct caller keeper = {.name = 'k', .pid = 4999998};
static struct open_file kept;

static void begin_stable_numbers(void)
{
	bool locks = draw(2);

	MUST(sys_open(&keeper, order.file, locks ? O_RDONLY : O_RDWR, &kept));
	if (locks)
		MUST(sys_flock(&keeper, &kept, LOCK_SH));
}

static void read_and_compare(const struct caller *c)
{
	const uint64_t stored = remote_read(order.file, 0).ino;
	struct open_file f;

	MUST(sys_open(c, order.file, O_RDONLY, &f));
	task_sleep(draw(2 * MS));
	REQUIRE(number_of_name(c) == stored && number_of_descriptor(c, &f) == stored,
		"the number of a file that is in use changes");
	MUST(sys_close(c, &f));
}

static void end_stable_numbers(void)
{
	MUST(sys_close(&keeper, &kept));
	wire_drain();
}

const struct scene scene_stable_numbers = {
	.name = "stable numbers",
	.programs = {read_and_compare},
	.changes = {change_rewrite, change_mode},
	.begin = begin_stable_numbers,
	.end = end_stable_numbers,
};
