/* Implements fuzz.h: the switchable checksum and the temporary files of the fuzz targets. */
#include "tests/fuzz/fuzz.h"
#include "tests/lib/intern.h"

#include <fcntl.h>
#include <ftw.h>
#include <sys/stat.h>
#include <unistd.h>

bool fuzz_weak_crc;

uint32_t __real_crc32c(uint32_t crc, const void *data, size_t size);
uint32_t __wrap_crc32c(uint32_t crc, const void *data, size_t size);

/* The linker substitutes this function for crc32c. */
uint32_t __wrap_crc32c(uint32_t crc, const void *data, size_t size)
{
	return fuzz_weak_crc ? 0 : __real_crc32c(crc, data, size);
}

static char folder[64];

static int remove_one(const char *path, const struct stat *st, int type, struct FTW *at)
{
	(void)st;
	(void)type;
	(void)at;
	return remove(path);
}

void fuzz_remove(const char *path)
{
	nftw(path, remove_one, 16, FTW_DEPTH | FTW_PHYS);
}

static void remove_folder(void)
{
	fuzz_remove(folder);
}

const char *fuzz_folder(void)
{
	if (!folder[0]) {
		snprintf(folder, sizeof(folder), "%s/tally-fuzz-XXXXXX",
			 access("/dev/shm", W_OK) == 0 ? "/dev/shm" : "/tmp");
		FUZZ_CHECK(mkdtemp(folder) != NULL);
		atexit(remove_folder);
	}
	return folder;
}

const char *fuzz_path(const char *name)
{
	char path[128];
	snprintf(path, sizeof(path), "%s/%s", fuzz_folder(), name);
	return intern(path);
}

void fuzz_make(const char *path)
{
	FUZZ_CHECK(mkdir(path, 0700) == 0);
}

void fuzz_write(const char *path, const void *data, size_t size)
{
	int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
	FUZZ_CHECK(fd >= 0);
	FUZZ_CHECK(write(fd, data, size) == (ssize_t)size);
	close(fd);
}
