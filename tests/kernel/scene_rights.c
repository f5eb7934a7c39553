/* scene_rights.c: a user loses access as soon as another machine has taken it away. */
#include "tests/kernel/order.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>

#define STRANGER (OWNER + 1)

/* Rights only shrink in this scene. So a call that begins without them must fail, and one that ends
 * with them must succeed. */
static bool allows(const char *name, uint32_t bits, uint64_t revision)
{
	return remote_read(order.live, revision).mode & S_IXOTH &&
	       remote_read(name, revision).mode & bits;
}

static void judge(int error, const char *name, uint32_t bits, uint64_t since)
{
	/* A serial mount checks the path to a file by the permissions that it has. */
	bool path_lags = setup.serial && name == order.file && remote_read(name, since).mode & bits;

	REQUIRE(error || allows(name, bits, since) || path_lags, "a stranger gets into %s", name);
	REQUIRE(!error || (error == -EACCES && !allows(name, bits, 0)), "a stranger gets %s",
		result_name(error));
}

static void try_read(const struct caller *c)
{
	uint64_t since = order_read_floor();
	struct open_file f;
	char text[PAGE_BYTES];
	int error = sys_open(c, order.file, O_RDONLY, &f);

	judge(error, order.file, S_IROTH, since);
	if (error)
		return;
	MUST(sys_read(c, &f, text));
	REQUIRE(!strstr(text, "secret"), "%c reads the secret", c->name);
	MUST(sys_close(c, &f));
}

static void try_write(const struct caller *c)
{
	uint64_t since = remote_revision();
	struct open_file f;
	int error = sys_open(c, order.file, O_WRONLY, &f);

	judge(error, order.file, S_IWOTH, since);
	if (!error)
		MUST(sys_close(c, &f));
}

static void try_create(const struct caller *c)
{
	uint64_t since = remote_revision();

	judge(sys_mkdir(c, order_new_name(order.dir)), order.dir, S_IWOTH, since);
}

/* The kernel caches the name of a directory, so no LOOKUP comes before this change. */
static void try_label(const struct caller *c)
{
	uint64_t since = remote_revision();

	judge(sys_setxattr(c, order.dir, "user.label"), order.dir, S_IWOTH, since);
}

static void try_list(const struct caller *c)
{
	uint64_t since = order_read_floor();
	char names[PAGE_BYTES];

	judge(sys_list(c, order.dir, names), order.dir, S_IROTH, since);
}

static void close_file(void)
{
	remote_chmod(order.file, 0600);
}

static void close_directory(void)
{
	remote_chmod(order.live, 0700);
}

/* Any event of the directory invalidates its attributes. The kernel then discards a reply that is
 * on its way, and checks the call by the mode that it had before. */
static void touch_directory(void)
{
	remote_mkdir(order_new_name(order.live));
}

static void try_read_later(const struct caller *c)
{
	task_sleep(1500 * MS);
	try_read(c);
}

static void put_secret(void)
{
	const char *name = order_new_name(order.top);

	remote_save(name, "secret");
	remote_chmod(name, 0600);
	remote_rename(name, order.file, 0);
}

const struct scene scene_rights = {
	.name = "rights",
	.programs = {try_read, try_read_later, try_write, try_create, try_list},
	.changes = {close_file, close_directory, close_directory, touch_directory, touch_directory,
		    put_secret, change_rewrite},
	.uid = STRANGER,
};

const struct scene scene_labels = {
	.name = "labels",
	.programs = {try_label},
	.changes = {close_directory},
	.uid = STRANGER,
};
