/* The model of tests/kernel sends the same requests for each call as the running kernel.
 *
 * The daemon's debug log has the real requests. GETATTR, GETXATTR and FORGET are left out, because
 * they depend on timing and on the security modules. All files lie in the root of a linearizable
 * mount, so that no name is cached for a time. */
#include "tests/kernel/calls.h"
#include "tests/kernel/remote.h"
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#define TEXT "text"

enum call {
	OPEN,
	READ,
	WRITE,
	FSYNC,
	FLOCK,
	CLOSE_COPY,
	CLOSE,
	STAT,
	CHMOD,
	TRUNCATE,
	SETXATTR,
	LINK,
	RENAME,
	UNLINK,
	MKDIR,
	REMOTE_SAVE,
	REMOTE_DELETE
};

/* The calls to compare. Those without a name use the file that was opened last. REMOTE_ calls come
 * from the other node. */
static const struct step {
	enum call call;
	int flags;
	const char *name;
	const char *name2;
} steps[] = {
	{STAT, .name = "f"},
	{OPEN, O_WRONLY | O_CREAT | O_EXCL, .name = "f"},
	{.call = WRITE},
	{.call = CLOSE},
	{OPEN, O_WRONLY | O_CREAT | O_EXCL, .name = "f"},
	{OPEN, O_WRONLY | O_CREAT | O_TRUNC, .name = "f"},
	{.call = CLOSE_COPY},
	{.call = WRITE},
	{.call = FSYNC},
	{.call = CLOSE},
	{STAT, .name = "f"},
	{CHMOD, .name = "f"},
	{TRUNCATE, .name = "f"},
	{SETXATTR, .name = "f"},
	{LINK, 0, "f", "g"},
	{LINK, 0, "f", "g"},
	{RENAME, 0, "g", "h"},
	{UNLINK, .name = "h"},
	{MKDIR, .name = "d"},
	{OPEN, O_RDWR, .name = "f"},
	{FLOCK, .flags = LOCK_EX},
	{FLOCK, .flags = LOCK_UN},
	{FLOCK, .flags = LOCK_SH | LOCK_NB},
	{.call = CLOSE},
	{REMOTE_SAVE, .name = "r"},
	{OPEN, O_RDONLY, .name = "r"},
	{.call = READ},
	{.call = CLOSE},
	{RENAME, 0, "r", "f"},
	/* An open file keeps its dentry, so each of these changes costs a second LOOKUP. */
	{OPEN, O_RDONLY, .name = "f"},
	{REMOTE_DELETE, .name = "f"},
	{REMOTE_SAVE, .name = "f"},
	{STAT, .name = "f"},
	{.call = CLOSE},
	{OPEN, O_RDONLY, .name = "f"},
	{REMOTE_DELETE, .name = "f"},
	{STAT, .name = "f"},
	{.call = CLOSE},
};

/* What one step did: its result or negative errno, and the opcodes of its requests as text. */
struct outcome {
	int result;
	char opcodes[128];
};

static void note_opcode(struct outcome *o, uint32_t opcode)
{
	size_t used = strlen(o->opcodes);

	if (opcode != FUSE_GETATTR && opcode != FUSE_GETXATTR && opcode != FUSE_FORGET &&
	    opcode != FUSE_BATCH_FORGET && opcode != FUSE_NOTIFY_REPLY)
		snprintf(o->opcodes + used, sizeof(o->opcodes) - used, " %u", opcode);
}

/* --- The model --- */

static struct outcome *modelled;

static void note_modelled(uint32_t opcode)
{
	note_opcode(modelled, opcode);
}

/* Makes one step in the model. Returns its result or a negative errno. */
static int call_model(const struct step *s)
{
	static const struct caller c = {.name = 'a', .pid = 1, .sent = note_modelled};
	static struct open_file f;
	struct fuse_attr attr;
	char text[PAGE_BYTES];

	switch (s->call) {
	case OPEN:
		return sys_open(&c, s->name, s->flags, &f);
	case READ:
		return sys_read(&c, &f, text);
	case WRITE:
		return sys_write(&c, &f, TEXT, strlen(TEXT)) ?: (int)strlen(TEXT);
	case FSYNC:
		return sys_fsync(&c, &f);
	case FLOCK:
		return sys_flock(&c, &f, s->flags);
	case CLOSE_COPY:
		f.descriptors++;
		return sys_close(&c, &f);
	case CLOSE:
		return sys_close(&c, &f);
	case STAT:
		return sys_stat(&c, s->name, &attr);
	case CHMOD:
		return sys_chmod(&c, s->name, 0600);
	case TRUNCATE:
		return sys_truncate(&c, s->name, 1);
	case SETXATTR:
		return sys_setxattr(&c, s->name, "user.a");
	case LINK:
		return sys_link(&c, s->name, s->name2);
	case RENAME:
		return sys_rename(&c, s->name, s->name2);
	case UNLINK:
		return sys_remove(&c, s->name);
	case MKDIR:
		return sys_mkdir(&c, s->name);
	case REMOTE_SAVE:
		return remote_write(s->name, TEXT, 0);
	case REMOTE_DELETE:
		return remote_submit(s->name, (struct command){.type = COMMAND_DELETE});
	}
	abort();
}

/* Runs in the model's daemon, and fills an array with one outcome for each step. */
static void play_model(void *outcomes)
{
	modelled = outcomes;
	for (size_t i = 0; i < COUNT(steps); i++, modelled++)
		modelled->result = call_model(&steps[i]);
}

/* --- The real kernel --- */

static int fd = -1;

/* The second node is the other machine. A child process would close `fd`, and so send a FLUSH. */
static int call_kernel(const struct cluster *c, const struct step *s)
{
	const char *name = path("%s/%s", c->nodes[s->call >= REMOTE_SAVE].mount, s->name ?: "");
	const char *name2 = path("%s/%s", c->nodes[0].mount, s->name2 ?: "");
	int last = fd;
	struct stat st;
	char text[PAGE_BYTES];

	switch (s->call) {
	case OPEN:
		return (fd = open(name, s->flags, 0666)) < 0 ? -1 : 0;
	case READ:
		return read(fd, text, sizeof(text));
	case WRITE:
		return write(fd, TEXT, strlen(TEXT));
	case FSYNC:
		return fsync(fd);
	case FLOCK:
		return flock(fd, s->flags);
	case CLOSE_COPY:
		return close(dup(fd));
	case CLOSE:
		fd = -1;
		return close(last);
	case STAT:
		return stat(name, &st);
	case CHMOD:
		return chmod(name, 0600);
	case TRUNCATE:
		return truncate(name, 1);
	case SETXATTR:
		return setxattr(name, "user.a", TEXT, strlen(TEXT), 0);
	case LINK:
		return link(name, name2);
	case RENAME:
		return rename(name, name2);
	case UNLINK:
	case REMOTE_DELETE:
		return unlink(name);
	case MKDIR:
		return mkdir(name, 0777);
	case REMOTE_SAVE:
		return file_write(name, TEXT);
	}
	abort();
}

/* Reads the log's new lines. A line that is not complete stays for the next call. Adds their
 * opcodes to `o`, and stores the minor version of the FUSE protocol in *protocol if a line names
 * it. */
static void read_log(const char *name, size_t *offset, struct outcome *o, uint32_t *protocol)
{
	size_t size;
	char *log = file_load(name, &size), *end;
	uint32_t opcode;

	assert_non_null(log);
	while ((end = memchr(log + *offset, '\n', size - *offset))) {
		*end = '\0';
		sscanf(log + *offset, "INIT: 7.%u", protocol);
		if (sscanf(log + *offset, "unique: %*u, opcode: %*s (%u)", &opcode) == 1)
			note_opcode(o, opcode);
		*offset = end + 1 - log;
	}
	free(log);
}

/* Starts two nodes. The first has -d, and so logs each request; its single worker keeps them in
 * order. */
static struct cluster *start_with_debug_log(void)
{
	const char *argv[16];

	skip_unless_mounts_work();
	struct cluster *c = cluster_new(2, "timeout=30s,max_threads=1");
	node_argv(c, 0, argv);
	for (const char **word = argv; *word; word++)
		if (strcmp(*word, "-f") == 0)
			*word = "-d";
	int pid = run_spawn(argv, c->nodes[0].log);
	assert_true(pid > 0);
	c->nodes[0].pid = pid;
	node_start(c, 1);
	node_await_mount(c, 0);
	/* The only worker has logged all earlier requests once this one returns. */
	assert_int_equal(mkdir(path("%s/ready", c->nodes[0].mount), 0777), 0);
	return c;
}

/* Plays all steps in the model, with the running kernel's protocol version. Then repeats each on a
 * real mount, and compares the result and the requests. */
static void each_call_sends_the_requests_of_the_model(void **state)
{
	struct cluster *c = start_with_debug_log();
	struct outcome model[COUNT(steps)] = {0};
	struct setup s = {.seed = 1, .play = play_model};
	size_t offset = 0;

	(void)state;
	read_log(c->nodes[0].log, &offset, &(struct outcome){0}, &s.protocol);
	assert_int_not_equal(s.protocol, 0);
	assert_true(daemon_run(&s, model, sizeof(model)));
	for (size_t i = 0; i < COUNT(steps); i++) {
		int result = call_kernel(c, &steps[i]);
		struct outcome real = {.result = result < 0 ? -errno : result};
		/* close(2) does not wait for its RELEASE. */
		for (int ms = 0; ms < CLUSTER_WAIT_MS; ms++, poll(NULL, 0, 1)) {
			read_log(c->nodes[0].log, &offset, &real, &s.protocol);
			if (steps[i].call != CLOSE ||
			    strlen(real.opcodes) >= strlen(model[i].opcodes))
				break;
		}
		if (real.result != model[i].result || strcmp(real.opcodes, model[i].opcodes) != 0)
			cluster_fail("step %zu: the kernel sends%s and returns %d; the model "
				     "sends%s and returns %d",
				     i, real.opcodes, real.result, model[i].opcodes,
				     model[i].result);
	}
}

static int teardown(void **state)
{
	if (fd >= 0)
		close(fd);
	return cluster_teardown(state);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(each_call_sends_the_requests_of_the_model, teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
