/* Tests saving in vim, emacs and nano, driven by keystrokes on a terminal. Each save is one
 * version, and appears whole on the other node with the file's mode and owner.
 *
 * Each test runs on one and on three nodes, linearizable and serial (shape.h). The editor works on
 * the first node, here(), and a thread keeps reading on the last, there(). assert_file_versions()
 * takes a name, the most revisions allowed, and the contents in its history. */
#include "tests/lib/files.h"
#include "tests/lib/run.h"
#include "tests/lib/shape.h"
#include "tests/lib/terminal.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define CTRL_X "\030"
#define CTRL_S "\023"
#define CTRL_C "\003"
#define CTRL_O "\017"
#define ESCAPE "\033"
#define BACKSPACE "\177"

#define BEFORE "first line\nsecond line\n"
#define LIMIT_MS 20000
/* These arguments turn on backups, which both editors skip only below /tmp. They also keep emacs
 * from compiling in the background. */
#define VIM_KEEPS "--cmd", "set backupskip="
#define EMACS_KEEPS                                                                                \
	"--eval", "(setq backup-enable-predicate (lambda (name) t) "                               \
		  "native-comp-deferred-compilation nil)"

static struct terminal terminal;

static int teardown(void **state)
{
	(void)state;
	terminal_drop(&terminal);
	return 0;
}

/* --- driving an editor --- */

struct content {
	const char *name;
	const char *text;
};

static bool is_content(void *ctx)
{
	const struct content *c = ctx;
	return file_is(c->name, c->text);
}

/* Starts an editor in the test's directory, and waits until its screen has the text `shows`. */
static void begin_edit(const char *shows, const char *const argv[])
{
	assert_int_equal(terminal_start(&terminal, here("%s", ""), here("home"), argv), 0);
	if (!terminal_shows(&terminal, shows, LIMIT_MS))
		cluster_fail("%s does not show %s: %s", argv[0], shows,
			     terminal.text ? terminal.text : "nothing at all");
}

static void press(const char *keys)
{
	assert_true(terminal_type(&terminal, keys));
}

/* Presses the keys, and waits until the editor has saved `text`. A save shows at once on the
 * editor's own node. */
static void press_until_saved(const char *keys, const char *name, const char *text)
{
	struct content c = {here("%s", name), text};
	press(keys);
	if (!terminal_until(&terminal, is_content, &c, LIMIT_MS))
		cluster_fail("%s was not saved: %s", name, terminal.text);
}

static void press_until_shown(const char *keys, const char *shows)
{
	press(keys);
	if (!terminal_shows(&terminal, shows, LIMIT_MS))
		cluster_fail("%s was not shown: %s", shows, terminal.text);
}

static void end_edit(const char *keys)
{
	press(keys);
	int status = terminal_end(&terminal, LIMIT_MS);
	if (status != 0)
		cluster_fail("the editor ended with %d", status);
}

/* --- a reader on another machine (the editor's machine sees every intermediate state) --- */

struct reader {
	pthread_t thread;
	char name[512];
	const char *allowed[4];
	atomic_bool stop;
	unsigned reads;
	char odd[64]; /* content that was read but never saved */
};

static void read_once(struct reader *r)
{
	char text[64];
	ssize_t got = file_read(r->name, text, sizeof(text));
	bool known = got < 0; /* The name is missing between two renames. */

	for (size_t i = 0;
	     !known && i < sizeof(r->allowed) / sizeof(r->allowed[0]) && r->allowed[i]; i++)
		known = strcmp(text, r->allowed[i]) == 0;
	if (!known && !r->odd[0])
		snprintf(r->odd, sizeof(r->odd), "(%zd) %.40s", got, text);
	r->reads++;
}

static void *reader_run(void *ctx)
{
	struct reader *r = ctx;
	const struct timespec nap = {.tv_nsec = 500000};
	while (!r->stop) {
		read_once(r);
		nanosleep(&nap, NULL);
	}
	return NULL;
}

/* Starts a thread that reads the file on the other node, and accepts only r->allowed. Does nothing
 * on a cluster of one. */
static void reader_begin(struct reader *r, const char *name)
{
	if (shape_cluster()->count == 1)
		return;
	snprintf(r->name, sizeof(r->name), "%s", there("%s", name));
	assert_int_equal(pthread_create(&r->thread, NULL, reader_run, r), 0);
}

static void reader_end(struct reader *r)
{
	if (shape_cluster()->count == 1)
		return;
	r->stop = true;
	pthread_join(r->thread, NULL);
	if (r->odd[0])
		cluster_fail("%s was read as %s", r->name, r->odd);
	assert_true(r->reads > 0);
}

static void create_with_mode_and_owner(const char *name)
{
	assert_int_equal(file_write(here("%s", name), BEFORE), 0);
	assert_int_equal(chmod(here("%s", name), 0640), 0);
	assert_int_equal(chown(here("%s", name), 12, 34), 0);
	settle_if_serial();
}

static void assert_mode_and_owner_are_kept(const char *name)
{
	assert_stat_on_both_nodes(name, "%A %u %g %F", "-rw-r----- 12 34 regular file");
}

/* --- vim --- */

/* By default, vim renames the old file, writes a new file in its place, and deletes the old
 * file. */
static void vim_saves_twice_and_each_save_is_a_version(void **state)
{
	const char *const argv[] = {"vim", VIM_KEEPS, "f", NULL};
	struct reader reader = {.allowed = {BEFORE, "one\nsecond line\n", "two\nsecond line\n"}};
	(void)state;
	enter_new_test_dir("vim");
	create_with_mode_and_owner("f");
	reader_begin(&reader, "f");
	begin_edit("second line", argv);
	assert_int_equal(access(here(".f.swp"), F_OK), 0);
	press_until_saved("ccone" ESCAPE ":w\r", "f", "one\nsecond line\n");
	press_until_saved("cctwo" ESCAPE ":w\r", "f", "two\nsecond line\n");
	end_edit(":q\r");
	reader_end(&reader);
	assert_file_on_both_nodes("f", "two\nsecond line\n");
	assert_mode_and_owner_are_kept("f");
	/* Each save makes up to four revisions: content, owner, group and mode. */
	assert_file_versions("f", 3 + 2 * 4, BEFORE, "one\nsecond line\n", "two\nsecond line\n",
			     NULL);
	assert_gone_on_both_nodes(".f.swp");
	assert_gone_on_both_nodes("f~");
	/* vim creates a file of this name to test whether the directory is writable. */
	assert_gone_on_both_nodes("4913");
}

/* With backupcopy the old content goes into the backup, and the file itself is truncated and
 * written. */
static void vim_saves_in_place_with_a_backup(void **state)
{
	const char *const argv[] = {"vim", VIM_KEEPS, "-c", "set backup backupcopy=yes", "f", NULL};
	struct reader reader = {.allowed = {BEFORE, "one\nsecond line\n"}};
	(void)state;
	enter_new_test_dir("vim-in-place");
	create_with_mode_and_owner("f");
	long before = (long)xattr_number(here("f"), "user.tallyfs.create_revision");
	reader_begin(&reader, "f");
	begin_edit("second line", argv);
	press("ccone" ESCAPE);
	end_edit(":wq\r");
	reader_end(&reader);
	assert_file_on_both_nodes("f", "one\nsecond line\n");
	assert_file_on_both_nodes("f~", BEFORE);
	assert_mode_and_owner_are_kept("f");
	assert_file_versions("f", /*versions_max=*/5, BEFORE, "one\nsecond line\n", NULL);
	assert_int_equal(xattr_number(here("f"), "user.tallyfs.create_revision"), before);
}

/* The second vim runs on the other node, and must find the first one's swap file. */
static void vim_makes_a_file_and_a_second_vim_is_warned(void **state)
{
	const char *const argv[] = {"vim", "new", NULL};
	struct terminal second;
	(void)state;
	enter_new_test_dir("vim-new");
	begin_edit("new", argv);
	press_until_saved("ihello" ESCAPE ":w\r", "new", "hello\n");
	press_until_shown("othere" ESCAPE ":preserve\r", "File preserved");
	assert_file_versions("new", /*versions_max=*/1, "hello\n", NULL);
	assert_int_equal(terminal_start(&second, there("%s", ""), here("home"), argv), 0);
	bool warned = terminal_shows(&second, "ATTENTION", LIMIT_MS);
	terminal_drop(&second);
	assert_true(warned);
	end_edit(":q!\r");
	assert_file_on_both_nodes("new", "hello\n");
	assert_gone_on_both_nodes(".new.swp");
}

/* --- emacs --- */

static bool is_locked(void *ctx)
{
	char link[256];
	(void)ctx;
	return readlink(there(".#f"), link, sizeof(link)) > 0;
}

/* The first save of a session renames the old file to the backup. The second save truncates and
 * writes. Meanwhile a symbolic link names the editing user. */
static void emacs_saves_twice_with_a_backup_and_a_lock(void **state)
{
	const char *const argv[] = {"emacs", "-nw", "-Q", EMACS_KEEPS, "f", NULL};
	struct reader reader = {
		.allowed = {BEFORE, "Afirst line\nsecond line\n", "ABfirst line\nsecond line\n"}};
	(void)state;
	enter_new_test_dir("emacs");
	create_with_mode_and_owner("f");
	reader_begin(&reader, "f");
	begin_edit("second line", argv);
	press_until_shown("A", "A");
	press_until_saved(CTRL_X CTRL_S, "f", "Afirst line\nsecond line\n");
	press_until_saved("B" CTRL_X CTRL_S, "f", "ABfirst line\nsecond line\n");
	press_until_shown("C", "C");
	assert_true(terminal_until(&terminal, is_locked, NULL, LIMIT_MS));
	press(BACKSPACE CTRL_X CTRL_S);
	end_edit(CTRL_X CTRL_C);
	reader_end(&reader);
	assert_file_on_both_nodes("f", "ABfirst line\nsecond line\n");
	assert_file_on_both_nodes("f~", BEFORE);
	assert_mode_and_owner_are_kept("f");
	assert_file_versions("f", /*versions_max=*/8, BEFORE, "Afirst line\nsecond line\n",
			     "ABfirst line\nsecond line\n", NULL);
	assert_gone_on_both_nodes(".#f");
	assert_gone_on_both_nodes("#f#");
}

/* --- nano --- */

static void nano_saves_twice(void **state)
{
	const char *const argv[] = {"nano", "f", NULL};
	struct reader reader = {
		.allowed = {BEFORE, "Afirst line\nsecond line\n", "ABfirst line\nsecond line\n"}};
	(void)state;
	enter_new_test_dir("nano");
	create_with_mode_and_owner("f");
	reader_begin(&reader, "f");
	begin_edit("second line", argv);
	press_until_saved("A" CTRL_S, "f", "Afirst line\nsecond line\n");
	press_until_saved("B" CTRL_S, "f", "ABfirst line\nsecond line\n");
	end_edit(CTRL_X);
	reader_end(&reader);
	assert_file_on_both_nodes("f", "ABfirst line\nsecond line\n");
	assert_mode_and_owner_are_kept("f");
	assert_file_versions("f", /*versions_max=*/5, BEFORE, "Afirst line\nsecond line\n",
			     "ABfirst line\nsecond line\n", NULL);
}

static void nano_makes_a_file_and_keeps_a_backup(void **state)
{
	const char *const argv[] = {"nano", "-B", "new", NULL};
	(void)state;
	enter_new_test_dir("nano-new");
	begin_edit("new", argv);
	press_until_shown("hello", "hello");
	/* The words before this part of the prompt differ between versions of nano. */
	press_until_shown(CTRL_O, "[Backup]: new");
	press_until_saved("\r", "new", "hello\n");
	press_until_saved("A" CTRL_S, "new", "helloA\n");
	end_edit(CTRL_X);
	assert_file_on_both_nodes("new", "helloA\n");
	assert_file_versions("new", /*versions_max=*/4, "hello\n", "helloA\n", NULL);
}

#define TEST(f) cmocka_unit_test_teardown(f, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(vim_saves_twice_and_each_save_is_a_version),
		TEST(vim_saves_in_place_with_a_backup),
		TEST(vim_makes_a_file_and_a_second_vim_is_warned),
		TEST(emacs_saves_twice_with_a_backup_and_a_lock),
		TEST(nano_saves_twice),
		TEST(nano_makes_a_file_and_keeps_a_backup),
	};
	return shape_run(tests, sizeof(tests) / sizeof(*tests));
}
