/* Simulates DATA/node, which the daemon reads through stdio and writes with base/durable_file.c. It
 * tracks the file that the daemon sees, the file that a power cut would leave, and the new file
 * being written. */
#include "tests/sim/checks.h"
#include "tests/sim/disk.h"
#include "tests/sim/heap.h"

#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>

FILE *__wrap_fopen(const char *path, const char *mode);
int __wrap_flock(int fd, int operation);
DIR *__wrap_opendir(const char *path);
struct dirent *__wrap_readdir(DIR *d);
int __wrap_closedir(DIR *d);

struct content {
	char *bytes; /* On the world heap. NULL means that the file does not exist. */
	size_t size;
};

static struct node_file {
	struct content now;
	struct content synced;
	struct content fresh;   /* The synced content of node.new. */
	struct content written; /* The content of node.new, synced or not. */
} files[MACHINES_MAX];

static struct node_file *file_of(const struct machine *m)
{
	return &files[m->number - 1];
}

void node_files_begin(void)
{
	memset(files, 0, sizeof(files));
}

FILE *__wrap_fopen(const char *path, const char *mode)
{
	struct node_file *f = file_of(machine_now());
	if (mode[0] != 'r')
		violated("the daemon writes %s through stdio", path);
	if (f->now.bytes && strstr(path, machine_now()->is_mirror ? "/mirror" : "/node"))
		return fmemopen(f->now.bytes, f->now.size, "r");
	errno = ENOENT;
	return NULL;
}

void node_file_create(struct machine *m)
{
	machine_effect(m);
	file_of(m)->written = file_of(m)->fresh = (struct content){world_alloc(1), 0};
}

void node_file_append(struct machine *m, const void *bytes, size_t size)
{
	struct content *old = &file_of(m)->written;
	char *all = world_alloc(old->size + size);
	memcpy(all, old->bytes, old->size);
	memcpy(all + old->size, bytes, size);
	*old = (struct content){all, old->size + size};
}

int node_file_sync(struct machine *m)
{
	struct node_file *f = file_of(m);
	int error = disk_sync_takes(m);
	if (error)
		return error;
	f->fresh = f->written;
	return 0;
}

bool node_file_exists(const struct machine *m)
{
	return file_of(m)->now.bytes != NULL;
}

void node_file_renamed(struct machine *m)
{
	file_of(m)->now = file_of(m)->fresh;
}

void node_file_removed(struct machine *m)
{
	file_of(m)->now = file_of(m)->synced = (struct content){NULL, 0};
}

void node_file_copy(struct machine *to, const struct machine *from)
{
	file_of(to)->now = file_of(to)->synced = file_of(from)->now;
}

void node_file_names_synced(struct machine *m)
{
	file_of(m)->synced = file_of(m)->now;
}

void node_file_power_cut(struct machine *m)
{
	struct node_file *f = file_of(m);
	if (one_in(2))
		f->now = f->synced;
	f->synced = f->now;
}

int __wrap_flock(int fd, int operation)
{
	(void)fd, (void)operation;
	return 0;
}

/* The daemon lists directories only to empty them after a failed first start. The simulated rmdir
 * does that itself, so listings are empty. */
DIR *__wrap_opendir(const char *path)
{
	return (DIR *)path;
}

struct dirent *__wrap_readdir(DIR *d)
{
	(void)d;
	return NULL;
}

int __wrap_closedir(DIR *d)
{
	(void)d;
	return 0;
}
