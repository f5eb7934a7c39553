/* programs.c: finds the binaries under test, runs tallyctl, and finds running daemons. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"

#include <ctype.h>
#include <dirent.h>
#include <elf.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define TALLYCTL_ARGS_MAX 24
#define TALLYCTL_LIMIT_MS 30000

const char *build_file(const char *name)
{
	char out[PATH_MAX];
	ssize_t length = readlink("/proc/self/exe", out, PATH_MAX - 1);
	if (length < 0)
		abort();
	out[length] = '\0';
	for (char *slash; (slash = strrchr(out, '/')) != NULL;) {
		*slash = '\0';
		if (strcmp(slash + 1, "tests") == 0)
			break;
	}
	return path("%s/%s", out, name);
}

static const char *find_program(const char *variable, const char *name)
{
	const char *given = getenv(variable);
	return given && *given ? given : build_file(name);
}

const char *tallyfs_binary(void)
{
	return find_program("TALLYFS", "tallyfs");
}

const char *tallyctl_binary(void)
{
	return find_program("TALLYCTL", "tallyctl");
}

/* A program is static if its ELF headers name no interpreter. */
static bool is_static(const char *program)
{
	union {
		Elf64_Ehdr file;
		char bytes[4096];
	} head = {0};
	assert_true(file_read(program, head.bytes, sizeof(head.bytes)) > 0);
	if (memcmp(head.file.e_ident, ELFMAG, SELFMAG) != 0)
		return false;
	for (size_t i = 0; i < head.file.e_phnum; i++) {
		Elf64_Phdr segment;
		size_t at = head.file.e_phoff + i * sizeof(segment);
		assert_true(at + sizeof(segment) <= sizeof(head.bytes));
		memcpy(&segment, head.bytes + at, sizeof(segment));
		if (segment.p_type == PT_INTERP)
			return false;
	}
	return true;
}

void skip_unless_preload_works(void)
{
	if (!is_static(tallyfs_binary()) && !is_static(tallyctl_binary()))
		return;
	printf("# skip: static programs ignore LD_PRELOAD\n");
	skip();
}

const char *preload_library(const char *name)
{
	const char *library = build_file(path("tests/%s.so", name));
	skip_unless_preload_works();
	assert_int_equal(access(library, R_OK), 0);
	return library;
}

const char *preload_list(const char *library)
{
	const char *others = getenv("LD_PRELOAD");
	return others && *others ? formatted("%s:%s", library, others) : library;
}

void tallyctl(const struct cluster *c, int i, struct run_result *r, ...)
{
	const char *argv[TALLYCTL_ARGS_MAX] = {tallyctl_binary(), "--endpoints", c->nodes[i].data};
	int k = 3;
	va_list args;
	va_start(args, r);
	while (k < TALLYCTL_ARGS_MAX - 1 && (argv[k] = va_arg(args, const char *)) != NULL)
		k++;
	va_end(args);
	argv[k] = NULL;
	run_command(r, argv, NULL, 0, TALLYCTL_LIMIT_MS);
}

/* Checks the process name before the caller reads the arguments. Reading the arguments would block
 * if the process is waiting for a file system during exec. */
static bool is_tallyfs(const char *pid)
{
	char comm[32];
	const char *slash = strrchr(tallyfs_binary(), '/');
	const char *name = slash ? slash + 1 : tallyfs_binary();
	ssize_t got = file_read(path("/proc/%s/comm", pid), comm, sizeof(comm));
	return got > 1 && strncmp(comm, name, (size_t)got - 1) == 0;
}

static bool has_argument(const char *pid, const char *word)
{
	char text[8192];
	ssize_t got = file_read(path("/proc/%s/cmdline", pid), text, sizeof(text));
	for (ssize_t at = 0; at < got; at += (ssize_t)strlen(text + at) + 1)
		if (strncmp(text + at, word, strlen(word)) == 0)
			return true;
	return false;
}

int find_daemon_by_argument(const char *word)
{
	int found = 0;
	DIR *d = opendir("/proc");
	for (struct dirent *e; d && found == 0 && (e = readdir(d)) != NULL;)
		if (isdigit((unsigned char)e->d_name[0]) && is_tallyfs(e->d_name) &&
		    has_argument(e->d_name, word))
			found = (int)strtoull(e->d_name, NULL, 10);
	if (d)
		closedir(d);
	return found;
}
