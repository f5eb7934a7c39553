/* scene_saves.c: no save or append is lost, and the cluster never has a part of a save. */
#include "tests/kernel/order.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>

/* --- Saves --- */

/* Two programs of one machine would mix their saves, as on a local disk. So they take turns. */
static struct task_lock saving;
static unsigned saves_begun;

static void close_duplicate(const struct caller *c, struct open_file *f)
{
	f->descriptors++;
	MUST(sys_close(c, f));
}

/* Writes in two parts. A shell closes duplicates, so that its save is held. */
static void save_as(const struct caller *c, const char *name, const char *text)
{
	bool shell = draw(2);
	struct open_file f;

	MUST(sys_open(c, name, O_WRONLY | O_CREAT | O_TRUNC, &f));
	if (shell)
		close_duplicate(c, &f);
	MUST(sys_write(c, &f, text, 3));
	if (shell && draw(2))
		close_duplicate(c, &f);
	if (draw(16) == 0)
		task_sleep(2 * SECOND);
	MUST(sys_write(c, &f, text + 3, strlen(text + 3)));
	if (draw(4) == 0)
		MUST(sys_fsync(c, &f));
	MUST(sys_close(c, &f));
}

static void save_in_place(const struct caller *c)
{
	const char *text = order_new_text();

	task_lock(&saving);
	saves_begun++;
	if (draw(4) == 0)
		save_as(c, order.file, order_new_text());
	uint64_t since = remote_revision();
	save_as(c, order.file, text);
	remote_barrier();
	bool replaced = remote_read(order.file, since).ino != remote_read(order.file, 0).ino;
	REQUIRE(order_file_had(text, strlen(text), since) || replaced, "the save %s is lost", text);
	task_unlock(&saving);
}

static void save_by_rename(const struct caller *c)
{
	const char *name = order_new_name(order.dir), *text = order_new_text();
	uint64_t since = remote_revision();

	save_as(c, name, text);
	MUST(sys_rename(c, name, order.file));
	REQUIRE(order_file_had(text, strlen(text), since), "the renamed save %s is lost", text);
}

static void save_and_truncate(const struct caller *c)
{
	const char *name = order_new_name(order.dir), *text = order_new_text();

	save_as(c, name, order_format("%s tail", text));
	MUST(sys_truncate(c, name, strlen(text)));
	struct version v = remote_read(name, 0);
	REQUIRE(text_is_whole(v.text, v.size), "a truncation leaves %s", v.text);
}

/* A refused write drops the whole save, and no rename puts its remains in place. */
static void save_too_much(const struct caller *c)
{
	const char *name = order_new_name(order.dir);
	struct open_file f;

	if (draw(2))
		save_as(c, name, "old");
	MUST(sys_open(c, name, O_WRONLY | O_CREAT | O_TRUNC, &f));
	close_duplicate(c, &f);
	MUST(sys_write(c, &f, "<", 1));
	if (draw(2))
		close_duplicate(c, &f);
	f.offset = DAEMON_MAX_FILE;
	REQUIRE(sys_write(c, &f, ">", 1) == -EFBIG, "a write passes max_file=");
	REQUIRE(sys_close(c, &f) < 0, "the close of a dropped save succeeds");
	REQUIRE(sys_rename(c, name, order.file) < 0, "a dropped save is renamed");
}

/* A reader sees the parts of its own machine's save, so only the other reads are judged. */
static void read_saved(const struct caller *c)
{
	uint64_t since = order_read_floor();
	unsigned saves_ended = saves_begun - saving.written;
	struct open_file f;
	char text[PAGE_BYTES];

	MUST(sys_open(c, order.file, O_RDONLY, &f));
	size_t size = MUST(sys_read(c, &f, text));
	REQUIRE(saves_begun > saves_ended || order_file_had(text, size, since),
		"%c reads %zu stale or torn bytes: %s", c->name, size, text);
	MUST(sys_close(c, &f));
}

static void require_whole_history(void)
{
	for (uint64_t revision = order.first_revision; revision <= remote_revision(); revision++) {
		struct version v = remote_read(order.file, revision);
		REQUIRE(text_is_whole(v.text, v.size), "the cluster had the partial save %s",
			v.text);
	}
}

static void change_mode(void)
{
	remote_chmod(order.file, draw(2) ? 0777 : 0644);
}

static void change_neighbour(void)
{
	remote_save(order_new_name(order.dir), "other");
}

const struct scene scene_saves = {
	.name = "saves",
	.programs = {save_in_place, save_in_place, save_in_place, save_by_rename, save_and_truncate,
		     save_too_much, read_saved, read_saved},
	.changes = {change_rewrite, change_rewrite, change_replace, change_mode, change_neighbour,
		    remote_barrier},
	.uid = OWNER,
	.end = require_whole_history,
};

/* --- Appends --- */

static size_t appended_size;

static void begin_appends(void)
{
	appended_size = remote_read(order.file, 0).size;
}

static const char *new_line(void)
{
	const char *line = order_new_text();

	appended_size += strlen(line);
	return line;
}

static void require_line(const char *line)
{
	struct version v = remote_read(order.file, 0);

	REQUIRE(strstr(v.text, line), "%s lacks the append %s", v.text, line);
}

static void append(const struct caller *c)
{
	const char *first = new_line(), *second = new_line();
	struct open_file f;

	MUST(sys_open(c, order.file, O_WRONLY | O_CREAT | O_APPEND, &f));
	MUST(sys_write(c, &f, first, strlen(first)));
	if (draw(8) == 0) {
		task_sleep(5 * SECOND);
		require_line(first);
	}
	MUST(sys_write(c, &f, second, strlen(second)));
	MUST(sys_close(c, &f));
	require_line(first);
	require_line(second);
}

static void read_directly(const struct caller *c)
{
	struct open_file f;
	char text[PAGE_BYTES];

	MUST(sys_open(c, order.file, O_RDONLY | O_DIRECT, &f));
	struct version v = remote_read(order.file, 0);
	MUST(sys_read(c, &f, text));
	REQUIRE(strncmp(text, v.text, v.size) == 0, "O_DIRECT reads %s after %s", text, v.text);
	MUST(sys_close(c, &f));
}

static void change_append(void)
{
	MUST(remote_write(order.file, new_line(), WRITE_APPEND));
}

static void require_each_line_once(void)
{
	struct version v = remote_read(order.file, 0);

	REQUIRE(v.size == appended_size && strlen(v.text) == v.size,
		"%zu bytes were appended, but the file is %s", appended_size, v.text);
}

const struct scene scene_appends = {
	.name = "appends",
	.programs = {append, append, read_directly},
	.changes = {change_append, change_append, change_mode},
	.begin = begin_appends,
	.end = require_each_line_once,
};

/* Two opens of a file must get one inode, or they share neither pages nor unpublished bytes. */
static void open_twice(const struct caller *c)
{
	struct open_file first, second;

	MUST(sys_open(c, order.file, O_RDONLY, &first));
	MUST(sys_open(c, order.file, O_RDONLY, &second));
	REQUIRE(first.dentry->node == second.dentry->node,
		"%c gets a second inode for its open file", c->name);
	MUST(sys_close(c, &second));
	MUST(sys_close(c, &first));
}

const struct scene scene_reopens = {
	.name = "reopens",
	.programs = {open_twice},
	.changes = {change_append},
};
