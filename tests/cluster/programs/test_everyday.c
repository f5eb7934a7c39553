/* Tests everyday use of files. Each test is a bug that users once met: a hung mount, lost data, or
 * a failing tool for /etc.
 *
 * Some tests run this program itself. `test_everyday save NAME TEXT` and `test_everyday busy DIR
 * SAVES` write as a Go program does.
 *
 * Each test runs on one and on three nodes, linearizable and serial (shape.h). here() is a path in
 * the test's directory on the first node, and there() is the same on the last node. Scripts start
 * in that directory, which is $HERE and $THERE for them; $BESIDE is a directory on the local disk.
 * settle_if_serial() waits for replication, which a linearizable mount must not need. The directory
 * "home" is the scripts' HOME. assert_step() also has the functions of everyday.sh. */
#include "tests/cluster/programs/steps.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"
#include "tests/lib/shape.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#define assert_step(command) assert_step_in("everyday.sh", command)

#define LOCK_IS_TAKEN 4 /* an exit status of dotlockfile and lockfile-create */
#define WRITERS 16
#define BUSY_SAVES 60
#define BUSY_MS 60000
#define SOON_MS 5000 /* writeback_idle= is one second */

static char self[512];

/* --- a Go-like program: any thread may use a file, and epoll watches every file --- */

struct save {
	int epoll;
	const char *name;
	const char *text;
	int fd;
};

/* Runs `step` in a new thread. The calling thread stays alive and waits for it. */
static void in_another_thread(void *(*step)(void *), void *ctx)
{
	pthread_t thread;

	if (pthread_create(&thread, NULL, step, ctx) != 0 || pthread_join(thread, NULL) != 0)
		_exit(2);
}

static void *save_close(void *ctx)
{
	struct save *s = ctx;
	struct epoll_event event = {0};

	if (epoll_ctl(s->epoll, EPOLL_CTL_DEL, s->fd, &event) != 0 || close(s->fd) != 0)
		_exit(1);
	return NULL;
}

static void *save_write(void *ctx)
{
	struct save *s = ctx;
	ssize_t size = (ssize_t)strlen(s->text);

	if (size > 0 && write(s->fd, s->text, (size_t)size) != size)
		_exit(1);
	in_another_thread(save_close, s);
	return NULL;
}

/* Saves a file as Go's os.WriteFile(name, text, 0600) does. */
static void save(int epoll, const char *name, const char *text)
{
	struct epoll_event event = {.events = EPOLLIN | EPOLLOUT | EPOLLRDHUP | EPOLLET};
	struct save s = {epoll, name, text,
			 open(name, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600)};

	if (s.fd < 0 || epoll_ctl(epoll, EPOLL_CTL_ADD, s.fd, &event) != 0)
		_exit(1);
	in_another_thread(save_write, &s);
}

struct writer {
	pthread_t thread;
	int number;
	int epoll;
	const char *dir;
	int saves;
};

static void *writer_run(void *ctx)
{
	const struct writer *w = ctx;

	for (int i = 0; i < w->saves; i++)
		save(w->epoll, path("%s/w%d-%d", w->dir, w->number, i % 8), "");
	return NULL;
}

static void *poller_run(void *ctx)
{
	const int *epoll = ctx;
	struct epoll_event events[16];

	while (epoll_wait(*epoll, events, 16, 10) >= 0)
		;
	return NULL;
}

/* The body of `test_everyday busy`. WRITERS threads each make `saves` saves, while another thread
 * waits in epoll. */
static void busy(int epoll, const char *dir, int saves)
{
	struct writer writers[WRITERS];
	pthread_t poller;

	if (pthread_create(&poller, NULL, poller_run, &epoll) != 0)
		_exit(2);
	for (int i = 0; i < WRITERS; i++) {
		writers[i] =
			(struct writer){.number = i, .epoll = epoll, .dir = dir, .saves = saves};
		if (pthread_create(&writers[i].thread, NULL, writer_run, &writers[i]) != 0)
			_exit(2);
	}
	for (int i = 0; i < WRITERS; i++)
		pthread_join(writers[i].thread, NULL);
	_exit(0);
}

/* Saves a file and reads it back. A child process does the work, so that a hang cannot block the
 * test. */
static void assert_mount_responds(void)
{
	const char *const argv[] = {"sh", "-c", "echo x > \"$0\" && read x < \"$0\"", here("other"),
				    NULL};
	struct run_result r;

	run_command(&r, argv, /*input=*/NULL, 0, SOON_MS);
	int status = r.status;
	run_result_free(&r);
	if (status != 0)
		cluster_fail("a program with an epoll descriptor holds up others: %d", status);
}

static int busy_pid;

/* Kills the busy program. Its calls may wait for each other, and then the mount hangs until the
 * program is gone. */
static int busy_teardown(void **state)
{
	int status;
	(void)state;
	if (busy_pid > 0 && kill(busy_pid, SIGKILL) == 0)
		await_child_exit(busy_pid, BUSY_MS, &status);
	busy_pid = 0;
	return 0;
}

/* While the busy program runs, another process must be able to save and read a file every 0.1 s. */
static void program_with_threads_and_epoll_does_not_block_the_mount(void **state)
{
	char saves[16];
	int status = -1;
	(void)state;
	enter_new_test_dir("busy");
	snprintf(saves, sizeof(saves), "%d", scaled_count(BUSY_SAVES));
	const char *const argv[] = {self, "busy", here("%s", ""), saves, NULL};
	busy_pid = run_spawn(argv, "/dev/null");
	assert_true(busy_pid > 0);
	double end = now_seconds() + BUSY_MS / 1000;
	while (!await_child_exit(busy_pid, /*limit_ms=*/100, &status) && now_seconds() < end)
		assert_mount_responds();
	if (status < 0)
		cluster_fail("the program does not end");
	busy_pid = 0;
	assert_int_equal(status, 0);
}

/* --- nothing committed is lost --- */

static bool has_content(void *ctx)
{
	const char *const *want = ctx;

	return file_is(want[0], want[1]);
}

static void await_content(const char *name, const char *text)
{
	const char *want[] = {name, text};

	if (!wait_until(has_content, want, SOON_MS))
		cluster_fail("%s does not hold %s", name, text);
}

static void append_to_a_truncated_file_that_is_still_open_is_kept(void **state)
{
	(void)state;
	enter_new_test_dir("emptied");
	assert_shell_prints("echo old >h; sh -c 'echo E1 >>h; echo E2 >>h' >h", "");
	assert_file_on_both_nodes("h", "E1\nE2\n");
	/* The append comes from another machine, first to an existing file and then to a new
	 * one. */
	assert_shell_prints("echo old >f", "");
	settle_if_serial();
	for (int i = 0; i < 2; i++) {
		const char *name = i ? "new" : "f";
		assert_shell_prints(
			formatted("exec 3>%s; (cd $THERE && echo hello >>%s); exec 3>&-", name,
				  name),
			"");
		/* This machine only truncated the file, and learns of the append after the
		 * close. */
		cluster_settle(shape_cluster());
		assert_file_on_both_nodes(name, "hello\n");
	}
}

/* --- descriptors of one file agree --- */

static int open_here(const char *name, int flags)
{
	int fd = open(here("%s", name), flags | O_CLOEXEC, 0644);

	assert_true(fd >= 0);
	return fd;
}

static void ftruncate_is_visible_through_another_descriptor(void **state)
{
	static const char text[] = "fifty-four bytes that are here before the file is cut\n";
	char got[100];
	(void)state;
	enter_new_test_dir("cut");
	assert_int_equal(file_write(here("f"), text), 0);
	int a = open_here("f", O_RDWR), b = open_here("f", O_RDWR);
	assert_int_equal(pread(a, got, sizeof(got), 0), 54);
	assert_int_equal(ftruncate(b, 10), 0);
	assert_int_equal(pread(a, got, sizeof(got), 0), 10);
	assert_int_equal(close(b), 0);
	assert_int_equal(pread(a, got, sizeof(got), 0), 10);
	assert_int_equal(lseek(a, 0, SEEK_END), 10);
	assert_int_equal(close(a), 0);
	assert_file_on_both_nodes("f", "fifty-four");
}

#define BLOCK 4128 /* as in gocryptfs: 4 KiB, a nonce and a checksum */
#define BLOCKS 12
#define DESCRIPTORS 4

/* The expected content of the file. */
struct model {
	char data[BLOCK * BLOCKS];
	size_t size;
};

static void assert_model(const struct model *m, int fd, const char *when)
{
	static char got[BLOCK * BLOCKS + 1];
	ssize_t size = pread(fd, got, sizeof(got), 0);

	if (size != (ssize_t)m->size || memcmp(got, m->data, m->size) != 0)
		cluster_fail("%s: %zd bytes, not %zu, or others", when, size, m->size);
}

/* Reads a block through one descriptor, changes some of it, and writes it whole through another. */
static void rewrite_block(struct model *m, const int fds[DESCRIPTORS], unsigned short random[3])
{
	char block[BLOCK] = "";
	size_t at = (size_t)nrand48(random) % (m->size / BLOCK + 1) * BLOCK;

	if (at == sizeof(m->data))
		return;
	assert_true(pread(fds[nrand48(random) % DESCRIPTORS], block, BLOCK, (off_t)at) >= 0);
	memset(block + nrand48(random) % BLOCK / 2, 'a' + (int)(nrand48(random) % 26), BLOCK / 2);
	assert_int_equal(pwrite(fds[nrand48(random) % DESCRIPTORS], block, BLOCK, (off_t)at),
			 BLOCK);
	memcpy(m->data + at, block, BLOCK);
	m->size = m->size > at + BLOCK ? m->size : at + BLOCK;
}

static void random_block_rewrites_through_several_descriptors_stay_coherent(void **state)
{
	static struct model m;
	unsigned short random[3] = {11, 0, 0};
	int fds[DESCRIPTORS];
	(void)state;
	enter_new_test_dir("encrypted");
	m.size = 0;
	for (int i = 0; i < DESCRIPTORS; i++)
		fds[i] = open_here("f", O_RDWR | O_CREAT);
	for (int i = 0; i < scaled_count(400); i++) {
		long what = nrand48(random) % 16, which = nrand48(random) % DESCRIPTORS;
		if (what == 0) {
			m.size = m.size / 2 / BLOCK * BLOCK;
			assert_int_equal(ftruncate(fds[which], (off_t)m.size), 0);
		} else if (what == 1) {
			assert_int_equal(close(fds[which]), 0);
			fds[which] = open_here("f", O_RDWR);
		} else {
			rewrite_block(&m, fds, random);
		}
		assert_model(&m, fds[nrand48(random) % DESCRIPTORS], formatted("after step %d", i));
	}
	for (int i = 0; i < DESCRIPTORS; i++)
		assert_int_equal(close(fds[i]), 0);
	settle_if_serial();
	int fd = open(there("f"), O_RDONLY | O_CLOEXEC);
	assert_true(fd >= 0);
	assert_model(&m, fd, "on the other machine");
	close(fd);
}

/* --- a save is one revision, wherever its program runs --- */

/* Each command runs $SAVE in the test's directory, in different namespaces. */
static const char *const worlds[] = {
	"sh -c \"$SAVE\"",
	"unshare -m sh -c \"$SAVE\"",
	"unshare -m -p -f --mount-proc sh -c \"$SAVE\"",
	"unshare -m sh -c 'mount --bind . $BESIDE/bind && cd $BESIDE/bind && sh -c \"$SAVE\"'",
};

static const char *const savers[] = {
	"echo save $N > f",
	"python3 -c \"open(\\\"f\\\", \\\"w\\\").write(\\\"save $N\\n\\\")\"",
	"$SELF save f \"save $N\n\"",
	"cat $BESIDE/saved > f",
};

/* A thread that keeps reading the file on the other machine. */
static struct reader {
	bool runs;
	pthread_t thread;
	char name[512];
	atomic_bool stop;
	unsigned reads;
	char odd[64]; /* content that was read but never saved */
} reader;

static void *reader_run(void *ctx)
{
	struct reader *r = ctx;
	char text[64], end;
	unsigned number;

	while (!r->stop) {
		ssize_t got = file_read(r->name, text, sizeof(text));
		if (!r->odd[0] &&
		    (got < 0 || sscanf(text, "save %u%c", &number, &end) != 2 || end != '\n'))
			snprintf(r->odd, sizeof(r->odd), "(%zd) %.40s", got, got < 0 ? "" : text);
		r->reads++;
	}
	return NULL;
}

/* Starts the reader, unless the cluster has only one node. The writing machine sees every
 * intermediate state of a file. */
static void reader_begin(const char *name)
{
	reader = (struct reader){.runs = shape_cluster()->count > 1};
	snprintf(reader.name, sizeof(reader.name), "%s", name);
	if (reader.runs)
		assert_int_equal(pthread_create(&reader.thread, NULL, reader_run, &reader), 0);
}

static int reader_end(void **state)
{
	(void)state;
	reader.stop = true;
	if (reader.runs)
		pthread_join(reader.thread, NULL);
	reader.runs = false;
	return 0;
}

/* Tries each way to save in each kind of namespace. f@ lists the file's versions, and must grow by
 * one each time. A thread on the other node must read only whole saves meanwhile. */
static void each_save_is_one_revision_also_from_containers(void **state)
{
	int saves = 0;
	(void)state;
	enter_new_test_dir("saves");
	assert_int_equal(mkdir(path("%s/saves/bind", shape_cluster()->dir), 0755), 0);
	assert_int_equal(file_write(here("f"), "save 0\n"), 0);
	settle_if_serial();
	reader_begin(there("f"));
	for (int i = 0; i < scaled_count(4); i++)
		for (size_t w = 0; w < sizeof(worlds) / sizeof(*worlds); w++)
			for (size_t s = 0; s < sizeof(savers) / sizeof(*savers); s++) {
				assert_shell_prints(formatted("export N=%d SAVE='%s' && echo save "
							      "$N > $BESIDE/saved "
							      "&& %s",
							      ++saves, savers[s], worlds[w]),
						    "");
				settle_if_serial();
				assert_shell_prints("cat $THERE/f && ls $THERE/f@ | wc -l",
						    formatted("save %d\n%d\n", saves, saves + 1));
			}
	reader_end(NULL);
	if (reader.odd[0])
		cluster_fail("the other machine read %s", reader.odd);
	assert_true(shape_cluster()->count == 1 || reader.reads > 0);
}

/* --- bind mounts of single files --- */

static void bind_mount_of_a_file_behaves_as_on_a_local_disk(void **state)
{
	(void)state;
	enter_new_test_dir("bound");
	/* When the file is replaced, the bind mount keeps the old file, as on a local disk. */
	assert_step("bind_mount_keeps_file_replaced_in $HERE");
	assert_step("bind_mount_keeps_file_replaced_in $THERE");
	/* A write in place eventually shows through the bind mount too. */
	assert_step("bind_mount_shows_writes_in_place");
	assert_shell_prints(
		"unshare -m sh -c 'mount --bind c $BESIDE/t && echo through > $BESIDE/t'", "");
	assert_file_on_both_nodes("c", "through\n");
}

/* --- the tools of /etc, which rely on hard links --- */

static void useradd_makes_a_user(void **state)
{
	(void)state;
	enter_new_test_dir("useradd");
	/* A process holds the lock if its file has a link count of 2. */
	assert_shell_prints("echo 17 > a && ln a b && stat -c %h a && rm a b", "2\n");
	assert_step("make_etc_with_only_root");
	assert_step("useradd --prefix $HERE -M bob");
	settle_if_serial();
	assert_shell_prints("ls $THERE/etc", "group\ngshadow\npasswd\npasswd-\nshadow\nshadow-\n");
	assert_shell_prints("cd $THERE/etc && cut -d: -f1 passwd shadow", "root\nbob\nroot\nbob\n");
}

static void ssh_keygen_removes_a_host(void **state)
{
	(void)state;
	enter_new_test_dir("ssh-keygen");
	assert_step("make_known_hosts one two");
	assert_step("ssh-keygen -R one -f known_hosts >/dev/null");
	settle_if_serial();
	assert_shell_prints("cd $THERE && cut -d' ' -f1 known_hosts known_hosts.old",
			    "two\none\ntwo\n");
	assert_shell_prints("ls $THERE", "home\nknown_hosts\nknown_hosts.old\n");
}

static void dpkg_installs_a_package_and_its_next_version(void **state)
{
	(void)state;
	enter_new_test_dir("dpkg");
	assert_step("build_package 1; build_package 2; make_empty_dpkg_root");
	assert_shell_succeeds("dpkg --root=$HERE/root -i $BESIDE/thing1.deb");
	assert_file_on_both_nodes("root/usr/share/thing/data", "data 1\n");
	assert_shell_succeeds("dpkg --root=$HERE/root -i $BESIDE/thing2.deb");
	assert_file_on_both_nodes("root/usr/share/thing/data", "data 2\n");
	assert_file_on_both_nodes("root/etc/thing.conf", "setting 2\n");
	assert_shell_prints(
		"dpkg-query --admindir=$THERE/root/var/lib/dpkg -W -f '${db:Status-Abbrev} "
		"${Package} ${Version}\\n' thing",
		"ii  thing 2\n");
	assert_shell_prints("find $THERE/root -name '*.dpkg-*'", "");
}

static void dotlockfile_and_lockfile_create_exclude_others(void **state)
{
	(void)state;
	enter_new_test_dir("dotlockfile");
	/* dotlockfile is set-group-ID. FUSE admits such a program only with allow_other, which is
	 * the default for root. */
	assert_shell_prints("dotlockfile -r 0 f.lock", "");
	assert_shell_exits("cd $THERE && dotlockfile -r 0 f.lock", LOCK_IS_TAKEN, "");
	assert_shell_exits("dotlockfile -r 0 f.lock", LOCK_IS_TAKEN, "");
	assert_shell_prints(
		"dotlockfile -u f.lock && cd $THERE && dotlockfile -r 0 f.lock && dotlockfile -u "
		"f.lock",
		"");
	assert_shell_prints("lockfile-create -r 0 f", "");
	assert_shell_exits("cd $THERE && lockfile-create -r 0 f", LOCK_IS_TAKEN, "");
	assert_shell_prints(
		"lockfile-check f && lockfile-remove f && cd $THERE && lockfile-create -r 0 f && "
		"lockfile-remove f",
		"");
	settle_if_serial();
	assert_shell_prints("ls -A", "home\n");
}

/* --- shared mappings --- */

/* cdb(1) reads its database through mmap(2). The second part writes a file through a shared
 * mapping. */
static void a_database_is_read_and_written_through_mappings(void **state)
{
	(void)state;
	enter_new_test_dir("mapped");
	assert_shell_prints("printf '+3,5:one->Hello\\n+3,5:two->World\\n\\n' | cdb -c db", "");
	settle_if_serial();
	assert_shell_prints("cdb -q db one && cd $THERE && cdb -q db two", "HelloWorld");
	assert_int_equal(file_write(here("f"), "hello, world\n"), 0);
	settle_if_serial();
	int fd = open_here("f", O_RDWR);
	char *map = mmap(NULL, 13, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
	assert_ptr_not_equal(map, MAP_FAILED);
	memcpy(map, "HELLO", 5);
	/* Other programs of this machine share the pages. */
	assert_shell_prints("cat f", "HELLO, world\n");
	assert_int_equal(pwrite(fd, "W", 1, 7), 1);
	assert_string_equal(map + 7, "World\n");
	assert_int_equal(msync(map, 13, MS_SYNC), 0);
	assert_int_equal(fsync(fd), 0);
	assert_file_on_both_nodes("f", "HELLO, World\n");
	munmap(map, 13);
	close(fd);
}

/* --- what a running program writes --- */

/* A service that writes its process ID and some lines, and keeps both files open. After each step
 * it waits until the test lets it continue. */
#define SERVICE                                                                                    \
	"import os, sys\n"                                                                         \
	"def pause():\n"                                                                           \
	"    open(sys.argv[1] + '/said', 'w').close()\n"                                           \
	"    open(sys.argv[1] + '/go').close()\n"                                                  \
	"pid = open('pid', 'w')\n"                                                                 \
	"print(17, file=pid, flush=True); os.fsync(pid)\n"                                         \
	"print('started', flush=True)\n"                                                           \
	"pause()\n"                                                                                \
	"print('goes on', flush=True)\n"                                                           \
	"pause()\n"                                                                                \
	"print('ends')\n"

/* SERVICE reports each pause on the FIFO "said", and continues when the test opens the FIFO
 * "go". */
static void the_output_of_a_running_service_can_be_read(void **state)
{
	(void)state;
	enter_new_test_dir("service");
	assert_int_equal(file_write(path("%s/service/service.py", shape_cluster()->dir), SERVICE),
			 0);
	assert_shell_prints("mkfifo $BESIDE/go $BESIDE/said && (timeout 60 python3 "
			    "$BESIDE/service.py $BESIDE >> "
			    "log 2>&1 &) && cat $BESIDE/said",
			    "");
	/* The output shows at once on the service's machine, and on others once the service pauses.
	 * After O_TRUNC, that takes a minute or an fsync(2). */
	assert_shell_prints("cat pid log", "17\nstarted\n");
	await_content(there("log"), "started\n");
	await_content(there("pid"), "17\n");
	assert_shell_prints(": > $BESIDE/go && cat $BESIDE/said log", "started\ngoes on\n");
	await_content(there("log"), "started\ngoes on\n");
	assert_shell_prints(": > $BESIDE/go", "");
	await_content(there("log"), "started\ngoes on\nends\n");
}

#define TEST(f) cmocka_unit_test(f)

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(program_with_threads_and_epoll_does_not_block_the_mount,
					  busy_teardown),
		TEST(append_to_a_truncated_file_that_is_still_open_is_kept),
		TEST(ftruncate_is_visible_through_another_descriptor),
		TEST(random_block_rewrites_through_several_descriptors_stay_coherent),
		cmocka_unit_test_teardown(each_save_is_one_revision_also_from_containers,
					  reader_end),
		TEST(bind_mount_of_a_file_behaves_as_on_a_local_disk),
		TEST(useradd_makes_a_user),
		TEST(ssh_keygen_removes_a_host),
		TEST(dpkg_installs_a_package_and_its_next_version),
		TEST(dotlockfile_and_lockfile_create_exclude_others),
		TEST(a_database_is_read_and_written_through_mappings),
		TEST(the_output_of_a_running_service_can_be_read),
	};

	if (argc == 4 && strcmp(argv[1], "save") == 0) {
		save(epoll_create1(EPOLL_CLOEXEC), argv[2], argv[3]);
		return 0;
	}
	if (argc == 4 && strcmp(argv[1], "busy") == 0)
		busy(epoll_create1(EPOLL_CLOEXEC), argv[2], (int)strtol(argv[3], NULL, 10));
	if (readlink("/proc/self/exe", self, sizeof(self) - 1) < 0 || setenv("SELF", self, 1) != 0)
		return 1;
	return shape_run(tests, sizeof(tests) / sizeof(*tests));
}
