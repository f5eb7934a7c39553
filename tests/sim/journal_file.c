/* Simulates a mirror's DATA/journal. A mirror has no log, so the journal is the only file of its
 * log_files.h, and a power cut tears it in the same ways. */
#include "ext/mirror/follow/journal.h"
#include "tests/sim/log_files.h"

#include <errno.h>
#include <unistd.h>

#define NAME "journal"

ssize_t __wrap_pwrite(int fd, const void *buffer, size_t size, off_t offset);
int __wrap_ftruncate(int fd, off_t size);
int __wrap_fdatasync(int fd);

void journal_file_create(void)
{
	struct log_disk *d = log_disk_now();
	if (!log_disk_find(&d->now, NAME))
		log_disk_rename(d, NAME, NULL, log_disk_new_file(d));
}

int journal_file_sync_name(void)
{
	return log_disk_sync_names(log_disk_now());
}

static struct file *journal(void)
{
	return log_disk_find(&log_disk_now()->now, NAME)->file;
}

struct span journal_file_content(void)
{
	return (struct span){journal()->data, journal()->size};
}

ssize_t __wrap_pwrite(int fd, const void *buffer, size_t size, off_t offset)
{
	(void)fd;
	machine_effect(machine_now());
	if (disk_mood(machine_now())->full) {
		errno = ENOSPC;
		return -1;
	}
	log_disk_write(journal(), (uint64_t)offset, buffer, size);
	return (ssize_t)size;
}

int __wrap_ftruncate(int fd, off_t size)
{
	struct file *f = journal();
	(void)fd;
	machine_effect(machine_now());
	/* Like btrfs, a full disk can't rewrite the block in which the file would end. */
	if (disk_mood(machine_now())->full && size % SECTOR != 0) {
		errno = ENOSPC;
		return -1;
	}
	if ((uint64_t)size > f->size)
		violated("a mirror truncates its journal beyond the end");
	if (size == 0 && f->size >= JOURNAL_FULL_BYTES)
		happened(HAPPENED_mirror_journal_full, machine_now()->number, f->size, 0);
	log_disk_write(f, (uint64_t)size, NULL, f->size - (uint64_t)size);
	f->size = (uint64_t)size;
	return 0;
}

int __wrap_fdatasync(int fd)
{
	(void)fd;
	machine_log_sync(machine_now(), journal()->unsynced_count);
	errno = -disk_sync_takes(machine_now());
	if (errno != 0)
		return -1;
	log_disk_settle(journal());
	return 0;
}
