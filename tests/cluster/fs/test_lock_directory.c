/* Tests that a lost lock fences the directory of its file, for the user who held it, and
 * the whole mount for the job that held it.
 *
 * A lock is lost when the lease of its mount ends, which the tests cause with `tallyctl lease
 * revoke`. "Fenced" means that changes then fail with EIO until the lock's descriptor is closed,
 * because the next holder may own the files by now.
 *
 * The node that holds the lock is the "victim" (victim.h). Each directory has the file "lock", and
 * its neighbour "f", which holds "old". */
#include "tests/lib/script.h"
#include "tests/lib/victim.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/fsuid.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <unistd.h>

enum { VICTIM, OTHER }; /* the nodes of victim_path() and other_node_path() */

/* No timer publishes an open file, no call times out, and elections are quick. */
#define OPTIONS "writeback_idle=0,timeout=60s,heartbeat=40ms,election=200ms"
/* The lease never expires by itself. */
#define LASTING OPTIONS ",lock_ttl=1h"
#define USER 1234

/* Makes the directory, and returns the descriptor by which the victim holds its lock. The test
 * does not belong to the lock's job, so only the directory is fenced for it. */
static int lock_directory(const char *dir)
{
	const char *top = other_node_path(dir);

	assert_int_equal(mkdir(top, 0777) || mkdir(path("%s/sub", top), 0777) ||
				 mkdir(path("%s/empty", top), 0777),
			 0);
	assert_int_equal(file_write(path("%s/lock", top), "") ||
				 file_write(path("%s/f", top), "old") ||
				 file_write(path("%s/sub/f", top), "old"),
			 0);
	assert_int_equal(setxattr(path("%s/f", top), "user.old", "1", 1, 0), 0);
	cluster_settle(victim.cluster);
	int fd = file_lock_outside_job(victim_path(path("%s/lock", dir)), O_RDWR);
	assert_true(fd >= 0);
	return fd;
}

static int start_with_lock_in_d(void)
{
	victim_choose(cluster_shared(2, LASTING), 0);
	return lock_directory("d");
}

/* Revokes every lease of the cluster, by running tallyctl for `node`. */
static void lose_locks_through(int node)
{
	victim_ctl(node, "lease list | sed 1d | cut -c-16 | xargs -n1 $ctl lease revoke");
}

static void revoke_lock_leases(void)
{
	lose_locks_through(VICTIM);
}

/* Returns the victim's newest revision, once all background work is done. */
static uint64_t revision(void)
{
	cluster_settle(victim.cluster);
	return node_status_number(victim.cluster, VICTIM, "revision");
}

/* Closes the lost lock, which must lift the fence from `name`. The kernel reports the last close a
 * moment after close(2) has returned. */
static void assert_writable_after_close(int lock, const char *name)
{
	close(lock);
	cluster_settle(victim.cluster);
	assert_int_equal(file_write(victim_path(name), "next"), 0);
}

/* --- Each kind of change --- */

enum change {
	SAVE,
	WRITE,
	APPEND,
	TRUNCATE,
	ALLOCATE,
	MAP,
	CREATE,
	CREATE_EXCL,
	MKDIR,
	MKFIFO,
	SYMLINK,
	LINK_IN,
	UNLINK,
	RMDIR,
	RENAME_WITHIN,
	RENAME_IN,
	RENAME_OUT,
	CHMOD,
	CHOWN,
	UTIMES,
	SET_XATTR,
	REMOVE_XATTR,
	CHANGES
};

/* Makes the change ALLOCATE or MAP, which needs a descriptor. Returns the first error, or 0. */
static int change_open_file(const char *name, enum change kind)
{
	int fd = open(name, O_RDWR | O_CLOEXEC), error = negative_errno(fd);

	if (!error && kind == ALLOCATE)
		error = negative_errno(fallocate(fd, 0, 0, 100));
	if (!error && kind == MAP) {
		char *map = mmap(NULL, 3, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
		map[0] = 'X';
		error = negative_errno(msync(map, 3, MS_SYNC));
		munmap(map, 3);
	}
	int closed = negative_errno(close(fd));
	return error ? error : closed;
}

/* Makes a change in the victim's directory `dir`. Returns 0 or a negative errno. */
static int change_in(const char *dir, enum change kind)
{
	const char *top = victim_path(dir), *f = path("%s/f", top), *new = path("%s/new", top);

	switch (kind) {
	case SAVE:
		return file_write(f, "late");
	case WRITE:
		return file_put(f, 0, "late", 4);
	case APPEND:
		return file_append(f, "late");
	case TRUNCATE:
		return negative_errno(truncate(f, 1));
	case CREATE:
		return file_write(new, "late");
	case CREATE_EXCL:
		return file_put(new, O_EXCL, "", 0);
	case MKDIR:
		return negative_errno(mkdir(new, 0755));
	case MKFIFO:
		return negative_errno(mkfifo(new, 0644));
	case SYMLINK:
		return negative_errno(symlink("f", new));
	case LINK_IN:
		return negative_errno(link(path("%s/sub/f", top), new));
	case UNLINK:
		return negative_errno(unlink(f));
	case RMDIR:
		return negative_errno(rmdir(path("%s/empty", top)));
	case RENAME_WITHIN:
		return negative_errno(rename(f, new));
	case RENAME_IN:
		return negative_errno(rename(path("%s/sub/f", top), f));
	case RENAME_OUT:
		return negative_errno(rename(f, path("%s/sub/new", top)));
	case CHMOD:
		return negative_errno(chmod(f, 0600));
	case CHOWN:
		return negative_errno(chown(f, USER, USER));
	case UTIMES:
		return negative_errno(utimensat(AT_FDCWD, f, NULL, 0));
	case SET_XATTR:
		return negative_errno(setxattr(f, "user.new", "1", 1, 0));
	case REMOVE_XATTR:
		return negative_errno(removexattr(f, "user.old"));
	default:
		return change_open_file(f, kind);
	}
}

static void assert_each_change_gives_eio(const char *dir)
{
	uint64_t before = revision();

	for (int kind = 0; kind < CHANGES; kind++) {
		int result = change_in(dir, kind);
		if (result != -EIO)
			fail_msg("change %d gives %d instead of EIO", kind, result);
	}
	assert_int_equal(revision(), before);
	assert_true(file_is(victim_path(path("%s/f", dir)), "old"));
}

static void a_lost_lock_fences_its_directory_until_it_is_closed(void **state)
{
	(void)state;
	int lock = start_with_lock_in_d();
	revoke_lock_leases();
	assert_each_change_gives_eio("d");
	assert_writable_after_close(lock, "d/f");
}

static int change_in_own_directory(int kind)
{
	return change_in(path("d%d", kind), kind);
}

static bool log_reaches(void *index)
{
	return node_status_number(victim.cluster, VICTIM, "raft_index") >= *(uint64_t *)index;
}

/* Waits until the victim's Raft log has `count` entries after the index `since`. */
static void await_commands(uint64_t since, uint64_t count)
{
	assert_true(wait_until(log_reaches, &(uint64_t){since + count}, CLUSTER_WAIT_MS));
}

/* Stalls the disk of a single node, and puts the end of the lease into its log. The mount learns of
 * that end when AT_SYNCING is cleared. Returns the index of the log's last entry. */
static uint64_t lose_locks_unnoticed(void)
{
	const char *lease = victim_shell(VICTIM, "$ctl lease list | sed 1d");
	uint64_t index = node_status_number(victim.cluster, VICTIM, "raft_index");

	breakpoint_set(AT_SYNCING);
	victim_shell(VICTIM,
		     formatted("$ctl --timeout 60s lease revoke %.16s >/dev/null 2>&1 &", lease));
	breakpoint_await(AT_SYNCING);
	await_commands(index, 1);
	return index + 1;
}

/* Sends the changes from `first` to before `end`, while the mount does not know of its loss yet. So
 * the cluster itself must refuse them. Each change has a directory of its own, because the kernel
 * lets one call at a time change one. */
static void assert_in_flight_changes_give_eio(int first, int end)
{
	struct blocked_call *calls[CHANGES];
	int locks[CHANGES], wrong = 0;

	victim_cluster_up(1, LASTING);
	for (int kind = first; kind < end; kind++)
		locks[kind] = lock_directory(path("d%d", kind));
	uint64_t before = revision(), index = lose_locks_unnoticed();
	for (int kind = first; kind < end; kind++)
		calls[kind] = blocked_call_start((struct blocked_call){
			CALL_FUNCTION, .function = change_in_own_directory, .flags = kind});
	await_commands(index, (uint64_t)(end - first));
	breakpoint_clear(AT_SYNCING);
	for (int kind = first; kind < end; kind++) {
		int result = blocked_call_join(calls[kind]);
		if (result != -EIO) {
			note("change %d gives %d instead of EIO", kind, result);
			wrong++;
		}
		close(locks[kind]);
	}
	assert_int_equal(wrong, 0);
	assert_int_equal(revision(), before);
}

/* Tries each kind of `enum change`. That takes two batches, because the kernel allows only one
 * rename between directories at a time. */
static void changes_in_flight_when_a_lock_is_lost_are_refused(void **state)
{
	skip_unless_preload_works();
	assert_in_flight_changes_give_eio(SAVE, RENAME_OUT);
	victim_teardown(state);
	assert_in_flight_changes_give_eio(RENAME_OUT, CHANGES);
}

/* --- Pending bytes --- */

static void a_lost_lock_drops_writes_buffered_before_it_was_granted(void **state)
{
	(void)state;
	int lock = start_with_lock_in_d();
	assert_int_equal(negative_errno(flock(lock, LOCK_UN)), 0);
	int early = must_open(victim_path("d/f"), O_WRONLY);
	int made = must_open(victim_path("d/new"), O_WRONLY | O_CREAT);
	assert_int_equal(write_text(early, "new") || write_text(made, "new"), 0);
	assert_int_equal(negative_errno(flock(lock, LOCK_EX)), 0);
	revoke_lock_leases();
	assert_writable_after_close(lock, "d/other");
	assert_int_equal(negative_errno(close(early)), -EIO);
	assert_int_equal(negative_errno(close(made)), -EIO);
	assert_true(file_is(other_node_path("d/f"), "old"));
	assert_int_equal(try_open(other_node_path("d/new"), O_RDONLY), -ENOENT);
}

/* Each open flag is tried with an empty file and with a written one. */
static void a_lost_lock_drops_unpublished_new_files_in_its_directory(void **state)
{
	const int flags[] = {0, O_TRUNC, O_EXCL, O_APPEND};
	int made[8];
	char names[128];

	(void)state;
	int lock = start_with_lock_in_d();
	for (int i = 0; i < 8; i++) {
		made[i] = must_open(victim_path(path("d/new%d", i)),
				    O_WRONLY | O_CREAT | flags[i / 2]);
		assert_int_equal(i % 2 ? write_text(made[i], "new") : 0, 0);
	}
	revoke_lock_leases();
	assert_writable_after_close(lock, "d/f");
	for (int i = 0; i < 8; i++)
		assert_int_equal(negative_errno(close(made[i])), -EIO);
	dir_names(victim_path("d"), names, sizeof(names));
	assert_string_equal(names, "empty f lock sub ");
	dir_names(other_node_path("d"), names, sizeof(names));
	assert_string_equal(names, "empty f lock sub ");
	/* No reservation of a name is left either. */
	assert_int_equal(file_put(other_node_path("d/new4"), O_EXCL, "", 0), 0);
}

static void buffered_writes_survive_a_lease_revoked_after_the_unlock(void **state)
{
	(void)state;
	int lock = start_with_lock_in_d(), during = must_open(victim_path("d/f"), O_WRONLY);
	assert_int_equal(write_text(during, "new"), 0);
	assert_int_equal(negative_errno(flock(lock, LOCK_UN)), 0);
	int after = must_open(victim_path("d/new"), O_WRONLY | O_CREAT);
	assert_int_equal(write_text(after, "new"), 0);
	revoke_lock_leases();
	assert_int_equal(close(during) || close(after) || close(lock), 0);
	assert_true(file_is(other_node_path("d/f"), "new") &&
		    file_is(other_node_path("d/new"), "new"));
}

static bool is_answered(void *name)
{
	return try_open(name, O_RDONLY) == 0;
}

/* The fsync of "g" times out, so its bytes are pending again when the lock ends. The victim is cut
 * off meanwhile, so the cluster never learns of the close, and the lease is revoked. Both writes,
 * to "f" and "g", were made under the lock and must be dropped. */
static void writes_stay_fenced_if_the_lock_is_closed_during_a_partition(void **state)
{
	(void)state;
	victim_up_on_hosts(LASTING, "timeout=2s");
	int lock = lock_directory("d"), unsent = must_open(victim_path("d/f"), O_WRONLY);
	assert_int_equal(file_write(victim_path("d/g"), "old"), 0);
	int sent = must_open(victim_path("d/g"), O_WRONLY);
	victim_link(VICTIM, LINK_DOWN);
	assert_int_equal(write_text(unsent, "new") || write_text(sent, "new"), 0);
	assert_int_equal(negative_errno(close(lock)), 0);
	assert_int_equal(negative_errno(fsync(sent)), -ETIMEDOUT);
	lose_locks_through(OTHER);
	victim_link(VICTIM, LINK_UP);
	assert_true(wait_until(is_answered, (void *)victim_path("d/lock"), CLUSTER_WAIT_MS));
	assert_int_equal(negative_errno(close(unsent)), -EIO);
	assert_int_equal(negative_errno(close(sent)), -EIO);
	assert_true(file_is(other_node_path("d/f"), "old") &&
		    file_is(other_node_path("d/g"), "old"));
	cluster_settle(victim.cluster);
	assert_int_equal(file_write(victim_path("d/f"), "next"), 0);
}

/* The command of each file's first close is in flight when a second call comes. That call waits for
 * the command, and its own change is dropped meanwhile. All eight calls, two for each file, must
 * get EIO. */
static void a_call_queued_behind_a_fenced_command_fails_with_eio(void **state)
{
	/* The last close also releases an fcntl(2) lock. The last fsync is to publish the change
	 * of another descriptor, so its own descriptor has lost nothing. */
	struct blocked_call kinds[] = {{.kind = CALL_FSYNC},
				       {.kind = CALL_CLOSE},
				       {.kind = CALL_CLOSE},
				       {.kind = CALL_FSYNC}};
	struct blocked_call *first[4], *second[4];
	int early[4], writer = -1, refused = 0;

	(void)state;
	skip_unless_preload_works();
	victim_cluster_up(3, LASTING ",consistency=serial");
	int lock = lock_directory("d");
	for (int i = 0; i < 4; i++) {
		const char *name = victim_path(path("d/f%d", i));
		assert_int_equal(file_write(name, "old"), 0);
		early[i] = must_open(name, O_WRONLY);
		kinds[i].fd = must_open(name, O_WRONLY);
		if (i == 2)
			assert_int_equal(lockf(kinds[i].fd, F_LOCK, 0), 0);
		writer = i == 3 ? must_open(name, O_WRONLY) : kinds[i].fd;
		assert_int_equal(write_text(early[i], "1") || write_text(writer, "2"), 0);
	}
	breakpoint_set(AT_LOOPING);
	breakpoint_await(AT_LOOPING);
	for (int i = 0; i < 4; i++)
		first[i] = blocked_call_start((struct blocked_call){CALL_CLOSE, .fd = early[i]});
	victim_ctl(OTHER, "--timeout 30s lease list");
	for (int i = 0; i < 4; i++)
		second[i] = blocked_call_start(kinds[i]);
	lose_locks_through(OTHER);
	breakpoint_clear(AT_LOOPING);
	for (int i = 0; i < 4; i++)
		refused += (blocked_call_join(first[i]) == -EIO) +
			   (blocked_call_join(second[i]) == -EIO);
	close(kinds[0].fd);
	close(kinds[3].fd);
	close(writer);
	close(lock);
	assert_int_equal(refused, 8);
}

static void a_lock_publishes_no_unfinished_save_of_a_neighbour(void **state)
{
	(void)state;
	int lock = start_with_lock_in_d(), save = must_open(victim_path("d/f"), O_WRONLY | O_TRUNC);
	assert_int_equal(write_text(save, "half"), 0);
	assert_int_equal(flock(lock, LOCK_UN) || flock(lock, LOCK_EX) || fsync(lock), 0);
	assert_int_equal(flock(lock, LOCK_SH) || close(lock), 0);
	int next = must_open(other_node_path("d/lock"), O_RDONLY);
	assert_int_equal(flock(next, LOCK_EX) || close(next), 0);
	assert_true(file_is(other_node_path("d/f"), "old"));
	assert_int_equal(write_text(save, " and half") || close(save), 0);
	assert_true(file_is(other_node_path("d/f"), "half and half"));
}

/* A process that dies closes its files in the order of their descriptors. */
static void a_close_that_releases_a_lock_first_publishes_the_neighbours(void **state)
{
	(void)state;
	int lock = start_with_lock_in_d(), late = must_open(victim_path("d/f"), O_WRONLY);
	assert_int_equal(flock(lock, LOCK_UN) || lockf(lock, F_LOCK, 0), 0);
	assert_int_equal(write_text(late, "new") || close(lock), 0);
	assert_true(file_is(other_node_path("d/f"), "new"));
	assert_int_equal(negative_errno(close(late)), 0);
}

/* The write precedes both the crash and the lock. keep_mount= carries it over to the next
 * daemon. */
static void a_lost_lock_drops_writes_buffered_before_a_crash(void **state)
{
	(void)state;
	victim_cluster_up(2, LASTING ",keep_mount=60s");
	int lock = lock_directory("d"), early = must_open(victim_path("d/f"), O_WRONLY);
	assert_int_equal(flock(lock, LOCK_UN) || write_text(early, "new"), 0);
	victim_kill_and_restart();
	assert_int_equal(negative_errno(flock(lock, LOCK_EX)), 0);
	revoke_lock_leases();
	assert_int_equal(negative_errno(close(early)), -EIO);
	assert_true(file_is(other_node_path("d/f"), "old"));
	close(lock);
}

/* The close of any descriptor releases the fcntl(2) locks of its process. If the next daemon still
 * counted that lock, the revocation would fence "f". */
static void a_crash_brings_no_released_lock_back(void **state)
{
	(void)state;
	victim_cluster_up(1, LASTING ",keep_mount=60s");
	int lock = lock_directory("d"), second = must_open(victim_path("d/lock"), O_RDWR);
	assert_int_equal(flock(lock, LOCK_UN) || lockf(lock, F_LOCK, 0) || close(second), 0);
	victim_kill_and_restart();
	revoke_lock_leases();
	assert_int_equal(file_write(victim_path("d/f"), "new"), 0);
	close(lock);
}

/* --- Mappings and users --- */

static char *map_neighbour(int *fd)
{
	*fd = must_open(victim_path("d/f"), O_RDWR);
	char *map = mmap(NULL, 3, PROT_READ | PROT_WRITE, MAP_SHARED, *fd, 0);

	assert_ptr_not_equal(map, MAP_FAILED);
	return map;
}

static void a_page_dirtied_under_a_lost_lock_is_dropped_after_the_unlock(void **state)
{
	int fd;

	(void)state;
	int lock = start_with_lock_in_d();
	char *map = map_neighbour(&fd);
	revoke_lock_leases();
	map[0] = 'X';
	assert_int_equal(negative_errno(flock(lock, LOCK_UN)), -EIO);
	munmap(map, 3);
	assert_int_equal(negative_errno(close(fd)), -EIO);
	assert_true(file_is(other_node_path("d/f"), "old"));
	close(lock);
}

/* The kernel sends the page through the descriptor that was mapped last. */
static void another_users_mapping_does_not_bypass_the_fence(void **state)
{
	int own, foreign;

	(void)state;
	int lock = start_with_lock_in_d();
	assert_int_equal(chmod(victim_path("d/f"), 0666) || chmod(victim.cluster->dir, 0711), 0);
	char *map = map_neighbour(&own);
	setfsuid(USER);
	char *other = map_neighbour(&foreign);
	setfsuid(0);
	revoke_lock_leases();
	map[0] = 'X';
	assert_int_equal(negative_errno(msync(map, 3, MS_SYNC)), -EIO);
	assert_int_equal(munmap(map, 3) || munmap(other, 3), 0);
	close(own);
	close(foreign);
	assert_true(file_is(other_node_path("d/f"), "old"));
	close(lock);
}

/* Root opens "f", and USER then takes the lock. USER's write through root's descriptor must
 * fail. */
static void a_lost_lock_fences_a_descriptor_opened_before_setuid(void **state)
{
	(void)state;
	int lock = start_with_lock_in_d(), early = must_open(victim_path("d/f"), O_WRONLY);
	assert_int_equal(negative_errno(flock(lock, LOCK_UN)), 0);
	setfsuid(USER);
	int locked = negative_errno(flock(lock, LOCK_EX));
	setfsuid(0);
	assert_int_equal(locked, 0);
	revoke_lock_leases();
	setfsuid(USER);
	int wrote = write_text(early, "late");
	setfsuid(0);
	assert_int_equal(wrote, -EIO);
	close(early);
	close(lock);
}

/* --- Names that change --- */

/* The directory is renamed by the victim, and later by the other node. A new directory with its old
 * name is not fenced. */
static void the_fence_moves_with_its_directory(void **state)
{
	(void)state;
	int lock = start_with_lock_in_d();
	assert_int_equal(rename(victim_path("d"), victim_path("e")), 0);
	revoke_lock_leases();
	assert_each_change_gives_eio("e");
	assert_int_equal(rename(other_node_path("e"), other_node_path("moved")) ||
				 mkdir(other_node_path("d"), 0755),
			 0);
	assert_each_change_gives_eio("moved");
	assert_int_equal(file_write(victim_path("d/lock"), "free"), 0);
	assert_writable_after_close(lock, "moved/f");
}

static void a_lock_on_a_file_that_was_replaced_fences_its_directory(void **state)
{
	(void)state;
	int lock = start_with_lock_in_d();
	assert_int_equal(negative_errno(flock(lock, LOCK_UN)), 0);
	assert_int_equal(file_write(other_node_path("d/tmp"), ""), 0);
	assert_int_equal(rename(other_node_path("d/tmp"), other_node_path("d/lock")), 0);
	cluster_settle(victim.cluster);
	assert_int_equal(negative_errno(flock(lock, LOCK_EX)), 0);
	revoke_lock_leases();
	assert_each_change_gives_eio("d");
	assert_int_equal(file_write(victim_path("d/lock"), "late"), -EIO);
	assert_writable_after_close(lock, "d/f");
}

static void a_lost_lock_fences_open_files_that_were_deleted_remotely(void **state)
{
	(void)state;
	int lock = start_with_lock_in_d(), dirty = must_open(victim_path("d/f"), O_WRONLY);
	assert_int_equal(file_write(victim_path("d/g"), "old"), 0);
	int clean = must_open(victim_path("d/g"), O_WRONLY);
	assert_int_equal(write_text(dirty, "new"), 0);
	assert_int_equal(unlink(other_node_path("d/f")) || unlink(other_node_path("d/g")), 0);
	revoke_lock_leases();
	assert_int_equal(negative_errno(fsync(dirty)), -EIO);
	assert_int_equal(write_text(clean, "new"), -EIO);
	close(dirty);
	close(clean);
	assert_writable_after_close(lock, "d/f");
}

/* --- The holder's job --- */

/* Takes the lock again, which makes the test's process its holder. */
static int hold(int lock)
{
	assert_int_equal(flock(lock, LOCK_UN) || flock(lock, LOCK_EX), 0);
	return lock;
}

static void a_lost_exclusive_lock_fences_its_holder_in_the_whole_mount(void **state)
{
	(void)state;
	victim_choose(cluster_shared(2, LASTING), 0);
	close(lock_directory("elsewhere"));
	int lock = hold(lock_directory("d")), pending = must_open(victim_path("d/sub/f"), O_WRONLY);
	assert_int_equal(write_text(pending, "new"), 0);
	revoke_lock_leases();
	assert_each_change_gives_eio("elsewhere");
	assert_writable_after_close(lock, "elsewhere/f");
	assert_int_equal(negative_errno(close(pending)), -EIO);
	assert_true(file_is(other_node_path("d/sub/f"), "old"));
}

/* The write is tied to the inner lock, which ends first. */
static void a_write_stays_fenced_while_its_job_has_another_lock(void **state)
{
	(void)state;
	int outer = hold(start_with_lock_in_d()), inner = hold(lock_directory("e"));
	int pending = must_open(victim_path("e/sub/f"), O_WRONLY);
	assert_int_equal(write_text(pending, "new") || flock(inner, LOCK_UN) || close(inner), 0);
	revoke_lock_leases();
	assert_writable_after_close(outer, "d/f");
	assert_int_equal(negative_errno(close(pending)), -EIO);
	assert_true(file_is(other_node_path("e/sub/f"), "old"));
}

static void a_page_that_the_job_has_dirtied_elsewhere_is_dropped_after_the_unlock(void **state)
{
	(void)state;
	int lock = hold(start_with_lock_in_d()), fd = must_open(victim_path("d/sub/f"), O_RDWR);
	char *map = mmap(NULL, 3, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
	assert_ptr_not_equal(map, MAP_FAILED);
	revoke_lock_leases();
	map[0] = 'X';
	assert_int_equal(negative_errno(flock(lock, LOCK_UN)), -EIO);
	munmap(map, 3);
	assert_int_equal(negative_errno(close(fd)), -EIO);
	assert_true(file_is(other_node_path("d/sub/f"), "old"));
	close(lock);
}

static void a_close_that_releases_a_lock_publishes_no_unfinished_save_elsewhere(void **state)
{
	(void)state;
	int lock = start_with_lock_in_d();
	assert_int_equal(flock(lock, LOCK_UN) || lockf(lock, F_LOCK, 0), 0);
	int save = must_open(victim_path("d/sub/f"), O_WRONLY | O_TRUNC);
	assert_int_equal(write_text(save, "half") || close(lock), 0);
	assert_true(file_is(other_node_path("d/sub/f"), "old"));
	assert_int_equal(write_text(save, " and half") || close(save), 0);
	assert_true(file_is(other_node_path("d/sub/f"), "half and half"));
}

/* A child of the test holds the lock in "d", in a process group of its own. The test talks to that
 * child's child, the worker, through a socket. */
enum holder { HOLDER_WAITS, HOLDER_EXITS, HOLDER_WAITS_FOR_ORPHAN, HOLDER_WAITS_FOR_GROUP };

static _Noreturn void run_job(int socket, const char *lock, const char *target, enum holder holder)
{
	int error = setpgid(0, 0) || flock(open(lock, O_RDONLY | O_CLOEXEC), LOCK_EX);
	int alive[2];
	char go;

	error = error || pipe(alive);
	/* The pipe ends with the last descendant. */
	if (fork() > 0)
		_exit(holder != HOLDER_EXITS && (close(alive[1]) || read(alive[0], &go, 1)));
	/* Like timeout(1), this process leads a new group, and the orphan is born in it. */
	if (holder == HOLDER_WAITS_FOR_GROUP && setpgid(0, 0) == 0 && fork() > 0)
		_exit(close(alive[1]) || read(alive[0], &go, 1));
	const pid_t parent = getpid();
	if (holder >= HOLDER_WAITS_FOR_ORPHAN && fork() > 0)
		_exit(0);
	while (getppid() == parent)
		sched_yield();
	error = error || (holder == HOLDER_WAITS && setsid() < 0);
	setfsuid(USER);
	while (write(socket, &error, sizeof(error)) > 0 && read(socket, &go, 1) == 1)
		error = file_write(target, "late");
	_exit(0);
}

static int job_result(int socket)
{
	int error = 0;

	assert_int_equal(read(socket, &error, sizeof(error)), sizeof(error));
	return error;
}

/* The worker has another user than the holder. The test itself is the bystander. */
static void assert_only_the_job_is_fenced(enum holder holder)
{
	int ends[2];

	victim_cluster_up(1, LASTING ",keep_mount=60s");
	close(lock_directory("d"));
	const char *lock = victim_path("d/lock"), *target = victim_path("d/sub/f");
	assert_int_equal(chmod(target, 0666) || chmod(victim.cluster->dir, 0711), 0);
	assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends), 0);
	const pid_t child = fork();
	if (child == 0 && close(ends[0]) == 0)
		run_job(ends[1], lock, target, holder);
	close(ends[1]);
	assert_int_equal(job_result(ends[0]), 0);
	if (holder == HOLDER_EXITS)
		assert_int_equal(waitpid(child, NULL, 0), child);
	assert_int_equal(write_text(ends[0], "1") || job_result(ends[0]), 0);
	victim_kill_and_restart();
	revoke_lock_leases();
	assert_int_equal(file_write(target, "bystander") || write_text(ends[0], "2"), 0);
	const int late = job_result(ends[0]);
	close(ends[0]);
	if (holder != HOLDER_EXITS)
		assert_int_equal(waitpid(child, NULL, 0), child);
	assert_int_equal(late, -EIO);
	assert_true(file_is(target, "bystander"));
}

static void a_lost_lock_fences_the_job_in_another_session_but_no_bystander(void **state)
{
	(void)state;
	assert_only_the_job_is_fenced(HOLDER_WAITS);
}

static void a_lost_lock_fences_the_job_of_a_holder_that_has_exited(void **state)
{
	(void)state;
	assert_only_the_job_is_fenced(HOLDER_EXITS);
}

static void a_lost_lock_fences_an_orphan_of_a_holder_that_still_runs(void **state)
{
	(void)state;
	assert_only_the_job_is_fenced(HOLDER_WAITS_FOR_ORPHAN);
}

static void a_lost_lock_fences_an_orphan_in_the_group_of_a_descendant(void **state)
{
	(void)state;
	assert_only_the_job_is_fenced(HOLDER_WAITS_FOR_GROUP);
}

/* The test holds the lock. Its descriptor stays on the first daemon's dead mount. */
static void a_job_stays_fenced_on_the_mounts_that_replace_its_own(void **state)
{
	(void)state;
	victim_cluster_up(1, LASTING);
	close(lock_directory("e"));
	const int lock = hold(lock_directory("d"));
	victim_kill_and_restart();
	assert_each_change_gives_eio("e");
	victim_restart("");
	assert_int_equal(file_write(victim_path("e/f"), "late"), -EIO);
	assert_script_prints(victim.cluster,
			     formatted("ctl1 doctor | grep -c 'process %d of user 0 has lost "
				       "its lock on .*/d/lock'",
				       getpid()),
			     "1\n");
	close(lock);
	assert_script_prints(victim.cluster, "ctl1 doctor | grep -c 'no process .* lost a lock'",
			     "1\n");
	assert_int_equal(file_write(victim_path("e/f"), "unlocked"), 0);
}

static void a_replaced_mount_fences_no_job_that_has_unlocked_or_locks_again(void **state)
{
	(void)state;
	victim_cluster_up(1, LASTING);
	const int unlocked = hold(lock_directory("d"));
	assert_int_equal(flock(unlocked, LOCK_UN), 0);
	victim_restart("");
	assert_int_equal(file_write(victim_path("d/f"), "first"), 0);
	const int lost = hold(must_open(victim_path("d/lock"), O_RDONLY));
	victim_restart("");
	assert_int_equal(file_write(victim_path("d/f"), "late"), -EIO);
	const int again = hold(must_open(victim_path("d/lock"), O_RDONLY));
	assert_int_equal(file_write(victim_path("d/f"), "second"), 0);
	close(again);
	cluster_settle(victim.cluster);
	victim_restart("");
	assert_int_equal(file_write(victim_path("d/f"), "third"), 0);
	close(unlocked);
	close(lost);
}

static void a_former_job_stays_fenced_when_a_daemon_takes_the_new_mount_over(void **state)
{
	(void)state;
	victim_cluster_up(1, LASTING);
	const int lock = hold(lock_directory("d"));
	victim_restart("keep_mount=60s");
	victim_kill_and_restart();
	assert_int_equal(file_write(victim_path("d/f"), "late"), -EIO);
	close(lock);
	assert_int_equal(file_write(victim_path("d/f"), "unlocked"), 0);
}

static void the_fence_of_a_former_job_follows_the_file_and_not_a_descriptor_number(void **state)
{
	(void)state;
	victim_cluster_up(1, LASTING);
	const int lock = hold(lock_directory("d")), other = must_open("/dev/null", O_RDONLY);
	victim_restart("");
	const int moved = dup(lock);
	close(lock);
	assert_int_equal(file_write(victim_path("d/f"), "late"), -EIO);
	assert_int_equal(dup2(other, moved), moved);
	assert_int_equal(file_write(victim_path("d/f"), "unlocked"), 0);
	close(moved);
	close(other);
}

/* A child holds the lock. The test only has the file open. */
static void a_bystanders_descriptor_keeps_no_former_job_fenced(void **state)
{
	int sockets[2], status;
	char byte = 0;

	(void)state;
	victim_cluster_up(1, LASTING);
	close(lock_directory("d"));
	assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, sockets), 0);
	const pid_t job = fork();
	if (job == 0) {
		close(sockets[0]);
		const int lock = open(victim_path("d/lock"), O_RDWR);
		_exit(flock(lock, LOCK_EX) != 0 || write(sockets[1], &byte, 1) != 1 ||
		      read(sockets[1], &byte, 1) != 1 ||
		      file_write(victim_path("d/f"), "late") != -EIO ||
		      dup2(sockets[1], lock) != lock || file_write(victim_path("d/f"), "new") != 0);
	}
	close(sockets[1]);
	assert_int_equal(read(sockets[0], &byte, 1), 1);
	const int bystander = must_open(victim_path("d/lock"), O_RDONLY);
	victim_restart("");
	assert_int_equal(write(sockets[0], &byte, 1), 1);
	assert_int_equal(waitpid(job, &status, 0), job);
	assert_int_equal(status, 0);
	close(bystander);
	close(sockets[0]);
}

static void a_job_with_many_locks_takes_the_fence_from_no_other_job(void **state)
{
	enum { LOCKS = 300 };
	int sockets[2];
	char byte = 0;

	(void)state;
	victim_cluster_up(1, LASTING);
	close(lock_directory("d"));
	assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, sockets), 0);
	const pid_t other = fork();
	if (other == 0) {
		close(sockets[0]);
		for (int i = 0; i < LOCKS; i++)
			if (flock(open(victim_path(formatted("%d", i)), O_CREAT, 0600), LOCK_EX))
				_exit(1);
		_exit(write(sockets[1], &byte, 1) != 1 || read(sockets[1], &byte, 1) != 0);
	}
	close(sockets[1]);
	assert_int_equal(read(sockets[0], &byte, 1), 1);
	const int lock = hold(must_open(victim_path("d/lock"), O_RDONLY));
	victim_restart("");
	const int late = file_write(victim_path("d/f"), "late");
	close(lock);
	assert_int_equal(shutdown(sockets[0], SHUT_WR) || close(sockets[0]), 0);
	assert_int_equal(waitpid(other, NULL, 0), other);
	assert_int_equal(late, -EIO);
	assert_int_equal(file_write(victim_path("d/f"), "unlocked"), 0);
}

/* A program opens its PID file and forks a daemon, which locks it. The program exits only then. */
static _Noreturn void run_daemon(int socket, const char *lock, const char *target)
{
	const int fd = open(lock, O_RDONLY | O_CLOEXEC);
	char go;

	if (fork() > 0)
		_exit(pause());
	int error = setsid() < 0 || flock(fd, LOCK_EX);
	while (write(socket, &error, sizeof(error)) > 0 && read(socket, &go, 1) == 1)
		error = file_write(target, "late");
	_exit(0);
}

static void a_lost_lock_fences_a_daemon_whose_parent_opened_the_file(void **state)
{
	int ends[2];

	(void)state;
	close(start_with_lock_in_d());
	const char *lock = victim_path("d/lock"), *target = victim_path("d/sub/f");
	assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends), 0);
	const pid_t child = fork();
	if (child == 0 && close(ends[0]) == 0)
		run_daemon(ends[1], lock, target);
	close(ends[1]);
	const int locked = job_result(ends[0]);
	assert_int_equal(kill(child, SIGKILL) || waitpid(child, NULL, 0) != child || locked, 0);
	revoke_lock_leases();
	assert_int_equal(write_text(ends[0], "1"), 0);
	const int late = job_result(ends[0]);
	close(ends[0]);
	assert_int_equal(late, -EIO);
}

/* --- What the fence leaves alone --- */

/* Root loses the lock, and only the locked file itself is fenced for all users. So USER may still
 * change its neighbours, but may not write, replace or recreate "lock". */
static void the_fence_spares_other_users_and_other_directories(void **state)
{
	(void)state;
	int lock = start_with_lock_in_d();
	assert_int_equal(chmod(victim_path("d"), 0777) || chmod(victim_path("d/f"), 0666) ||
				 chmod(victim_path("d/lock"), 0666),
			 0);
	assert_int_equal(chmod(victim.cluster->dir, 0711), 0);
	setfsuid(USER);
	int pending = open(victim_path("d/pending"), O_WRONLY | O_CREAT | O_CLOEXEC, 0644);
	int wrote = write_text(pending, "new");
	setfsuid(0);
	revoke_lock_leases();
	assert_int_equal(file_write(victim_path("d/sub/f"), "new"), 0);
	assert_int_equal(file_write(victim_path("above"), "new"), 0);
	setfsuid(USER);
	int beside = wrote || close(pending) || change_in("d", SAVE) || change_in("d", CREATE) ||
		     change_in("d", RENAME_WITHIN) || change_in("d", RMDIR);
	int write = file_append(victim_path("d/lock"), "late");
	int replace = negative_errno(rename(victim_path("d/new"), victim_path("d/lock")));
	int removed = negative_errno(unlink(other_node_path("d/lock")));
	int create = file_write(victim_path("d/lock"), "late");
	setfsuid(0);
	assert_int_equal(beside || removed, 0);
	assert_true(file_is(other_node_path("d/pending"), "new"));
	assert_int_equal(write, -EIO);
	assert_int_equal(replace, -EIO);
	assert_int_equal(create, -EIO);
	assert_writable_after_close(lock, "d/lock");
}

/* --- Restarts --- */

/* While the victim is down, its lease is revoked, the directory is renamed, and the lock file is
 * deleted. */
static void the_fence_lasts_through_a_crash_and_two_restarts(void **state)
{
	(void)state;
	victim_cluster_up(3, LASTING ",keep_mount=60s");
	int lock = lock_directory("d"), pending = must_open(victim_path("d/f"), O_WRONLY);
	assert_int_equal(write_text(pending, "new"), 0);
	victim_kill();
	lose_locks_through(OTHER);
	assert_int_equal(rename(other_node_path("d"), other_node_path("e")) ||
				 unlink(other_node_path("e/lock")),
			 0);
	victim_start();
	assert_each_change_gives_eio("e");
	assert_int_equal(negative_errno(close(pending)), -EIO);
	victim_restart("");
	/* The mount gets a new lease, which must not revive the lost lock. */
	int fresh = lock_directory("fresh");
	victim_restart("");
	assert_each_change_gives_eio("e");
	victim_kill_and_restart();
	assert_each_change_gives_eio("e");
	assert_int_equal(negative_errno(fsync(lock)), -EIO);
	assert_int_equal(file_write(victim_path("fresh/f"), "new") || close(fresh), 0);
	assert_writable_after_close(lock, "e/f");
}

/* The daemon of release 0.9.0 takes the lock, and today's daemon takes the mount over. */
static void a_lock_from_the_previous_release_gets_the_fence(void **state)
{
	(void)state;
	victim_up_previous(1, LASTING ",keep_mount=60s");
	int lock = lock_directory("d");
	victim_restart("");
	int rival = must_open(victim_path("d/lock"), O_RDONLY);
	assert_int_equal(negative_errno(flock(rival, LOCK_EX | LOCK_NB)), -EWOULDBLOCK);
	assert_int_equal(close(rival) || fsync(lock) || file_write(victim_path("d/g"), "new"), 0);
	revoke_lock_leases();
	assert_each_change_gives_eio("d");
	assert_writable_after_close(lock, "d/f");
}

/* --- Reports --- */

static int open_and_lock(int flags)
{
	int fd = open(victim_path("d/lock"), flags | O_CLOEXEC);

	return flock(fd, LOCK_EX) == 0 ? fd : -errno;
}

static pthread_barrier_t steps;
static int thread_lock;

/* Runs in a thread. Takes the lock, tells the test so, and stays alive until the test has
 * checked. */
static int lock_and_stay(int flags)
{
	thread_lock = open_and_lock(flags);
	pthread_barrier_wait(&steps);
	pthread_barrier_wait(&steps);
	return 0;
}

static const char *doctor(void)
{
	return victim_shell(VICTIM, "$ctl doctor; true");
}

/* Revokes the lock. The log and `tallyctl doctor` must name this process, and doctor must stop once
 * `lock` is closed. */
static void assert_named_until_closed(int lock)
{
	const char *words = formatted("process %d of user 0 has lost its lock on %s", (int)getpid(),
				      victim_path("d/lock"));
	int before = victim_log_count(words);

	assert_true(lock >= 0);
	revoke_lock_leases();
	if (!strstr(doctor(), words))
		fail_msg("doctor does not say \"%s\":\n%s", words, doctor());
	victim_await_log(words, before + 1);
	assert_writable_after_close(lock, "d/f");
	assert_null(strstr(doctor(), "has lost its lock"));
}

static void the_log_and_doctor_name_the_process_even_if_a_thread_took_the_lock(void **state)
{
	struct blocked_call call = {CALL_FUNCTION, .function = lock_and_stay, .flags = O_RDWR};

	(void)state;
	close(start_with_lock_in_d());
	assert_named_until_closed(open_and_lock(O_RDWR));
	pthread_barrier_init(&steps, NULL, 2);
	struct blocked_call *thread = blocked_call_start(call);
	pthread_barrier_wait(&steps);
	assert_named_until_closed(thread_lock);
	pthread_barrier_wait(&steps);
	blocked_call_join(thread);
	/* This thread has ended by the time that its lock is lost. */
	call.function = open_and_lock;
	assert_named_until_closed(blocked_call_join(blocked_call_start(call)));
}

#define SHARED(body) cmocka_unit_test_teardown(body, cluster_leave)
#define OWN(body) cmocka_unit_test_teardown(body, victim_teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		OWN(changes_in_flight_when_a_lock_is_lost_are_refused),
		OWN(writes_stay_fenced_if_the_lock_is_closed_during_a_partition),
		OWN(a_call_queued_behind_a_fenced_command_fails_with_eio),
		OWN(the_fence_lasts_through_a_crash_and_two_restarts),
		OWN(a_lock_from_the_previous_release_gets_the_fence),
		OWN(a_lost_lock_drops_writes_buffered_before_a_crash),
		OWN(a_crash_brings_no_released_lock_back),
		OWN(a_lost_lock_fences_the_job_in_another_session_but_no_bystander),
		OWN(a_lost_lock_fences_the_job_of_a_holder_that_has_exited),
		OWN(a_lost_lock_fences_an_orphan_of_a_holder_that_still_runs),
		OWN(a_lost_lock_fences_an_orphan_in_the_group_of_a_descendant),
		OWN(a_job_stays_fenced_on_the_mounts_that_replace_its_own),
		OWN(a_replaced_mount_fences_no_job_that_has_unlocked_or_locks_again),
		OWN(a_former_job_stays_fenced_when_a_daemon_takes_the_new_mount_over),
		OWN(the_fence_of_a_former_job_follows_the_file_and_not_a_descriptor_number),
		OWN(a_bystanders_descriptor_keeps_no_former_job_fenced),
		OWN(a_job_with_many_locks_takes_the_fence_from_no_other_job),
		SHARED(a_lost_lock_fences_a_daemon_whose_parent_opened_the_file),
		SHARED(a_lost_exclusive_lock_fences_its_holder_in_the_whole_mount),
		SHARED(a_write_stays_fenced_while_its_job_has_another_lock),
		SHARED(a_page_that_the_job_has_dirtied_elsewhere_is_dropped_after_the_unlock),
		SHARED(a_close_that_releases_a_lock_publishes_no_unfinished_save_elsewhere),
		SHARED(a_lost_lock_fences_its_directory_until_it_is_closed),
		SHARED(a_lost_lock_drops_writes_buffered_before_it_was_granted),
		SHARED(a_lost_lock_drops_unpublished_new_files_in_its_directory),
		SHARED(buffered_writes_survive_a_lease_revoked_after_the_unlock),
		SHARED(a_lock_publishes_no_unfinished_save_of_a_neighbour),
		SHARED(a_close_that_releases_a_lock_first_publishes_the_neighbours),
		SHARED(a_page_dirtied_under_a_lost_lock_is_dropped_after_the_unlock),
		SHARED(another_users_mapping_does_not_bypass_the_fence),
		SHARED(a_lost_lock_fences_a_descriptor_opened_before_setuid),
		SHARED(the_fence_moves_with_its_directory),
		SHARED(a_lock_on_a_file_that_was_replaced_fences_its_directory),
		SHARED(a_lost_lock_fences_open_files_that_were_deleted_remotely),
		SHARED(the_fence_spares_other_users_and_other_directories),
		SHARED(the_log_and_doctor_name_the_process_even_if_a_thread_took_the_lock),
	};
	return cmocka_run_group_tests(tests, NULL, cluster_teardown);
}
