/* Tests what durable_file.h promises about modes, links and failures. The simulator and the power
 * cut tests check the syncs. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "base/durable_file.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#define TEXT(literal) ((struct span){literal, sizeof(literal) - 1})

static char dir[256];

static int enter_new_directory(void **state)
{
	const char *tmp = getenv("TMPDIR");

	(void)state;
	umask(022);
	snprintf(dir, sizeof(dir), "%s/tally-durable.XXXXXX", tmp ? tmp : "/tmp");
	return mkdtemp(dir) ? chdir(dir) : -1;
}

/* Fails if a temporary file is left. */
static int remove_directory(void **state)
{
	(void)state;
	unlink("file");
	unlink("other");
	return chdir("/") || rmdir(dir);
}

static void assert_file(const char *name, mode_t mode, const char *content)
{
	char text[16] = "";
	struct stat st;
	const int fd = open(name, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);

	assert_int_equal(fstat(fd, &st), 0);
	assert_int_equal(st.st_mode, S_IFREG | mode);
	assert_int_equal(read(fd, text, sizeof(text) - 1), strlen(content));
	assert_string_equal(text, content);
	close(fd);
}

/* The umask of 022 applies to the mode. */
static void create_keeps_an_existing_file(void **state)
{
	(void)state;
	assert_int_equal(durable_file_create("file", 0666, TEXT("old")), 0);
	assert_int_equal(durable_file_create("file", 0600, TEXT("new")), -EEXIST);
	assert_file("file", 0644, "old");
}

/* Both the temporary name and the target are symlinks to "other". The chdir shows that the names
 * are relative to `fd`. */
static void replace_does_not_follow_symlinks(void **state)
{
	const int fd = open(".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	(void)state;
	assert_int_equal(durable_file_create("other", 0644, TEXT("old")), 0);
	assert_int_equal(symlink("other", "temporary"), 0);
	assert_int_equal(symlink("other", "file"), 0);
	assert_int_equal(chdir("/"), 0);
	assert_int_equal(durable_file_replace(fd, "temporary", "file", 0600, TEXT("new")), 0);
	assert_int_equal(fchdir(fd), 0);
	assert_file("file", 0600, "new");
	assert_file("other", 0644, "old");
	close(fd);
}

/* A limit of 2 bytes for the size of files cuts the write short. */
static void a_short_write_keeps_the_old_file(void **state)
{
	struct rlimit limit;

	(void)state;
	assert_int_equal(durable_file_create("file", 0644, TEXT("old")), 0);
	signal(SIGXFSZ, SIG_IGN);
	assert_int_equal(getrlimit(RLIMIT_FSIZE, &limit), 0);
	assert_int_equal(setrlimit(RLIMIT_FSIZE, &(struct rlimit){2, limit.rlim_max}), 0);
	const int error = durable_file_replace(AT_FDCWD, "temporary", "file", 0644, TEXT("new"));
	assert_int_equal(setrlimit(RLIMIT_FSIZE, &limit), 0);
	assert_int_equal(error, -EFBIG);
	assert_file("file", 0644, "old");
}

int main(void)
{
#define TEST(f) cmocka_unit_test_setup_teardown(f, enter_new_directory, remove_directory)
	const struct CMUnitTest tests[] = {
		TEST(create_keeps_an_existing_file),
		TEST(replace_does_not_follow_symlinks),
		TEST(a_short_write_keeps_the_old_file),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
