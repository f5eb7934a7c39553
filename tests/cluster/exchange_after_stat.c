/* A library for LD_PRELOAD that plays a user who wins a race. Once fstatat(2), or for a regular
 * file readdir(3), has reported the type of the name "exchanged", it exchanges that file with
 * "spare" in the working directory. After a readlink(2) of the name "vanishing", it removes that
 * link. */
#include <dirent.h>
#include <dlfcn.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

int fstatat(int dir, const char *name, struct stat *st, int flags)
{
	int result = (int)syscall(SYS_newfstatat, dir, name, st, flags);

	if (result == 0 && strcmp(name, "exchanged") == 0)
		renameat2(dir, name, AT_FDCWD, "spare", RENAME_EXCHANGE);
	return result;
}

struct dirent *readdir(DIR *dir)
{
	__typeof__(readdir) *real;

	*(void **)&real = dlsym(RTLD_NEXT, "readdir");
	struct dirent *e = real(dir);
	if (e && e->d_type == DT_REG && strcmp(e->d_name, "exchanged") == 0)
		renameat2(dirfd(dir), e->d_name, AT_FDCWD, "spare", RENAME_EXCHANGE);
	return e;
}

ssize_t readlink(const char *path, char *target, size_t size)
{
	ssize_t result = syscall(SYS_readlinkat, AT_FDCWD, path, target, size);
	const char *name = strrchr(path, '/');

	if (result >= 0 && name && strcmp(name, "/vanishing") == 0)
		unlink(path);
	return result;
}
