/* Runs dpkg-query(1) and rpm(8). Both print lines of the form "PACKAGE: PATH". */
#include "cmd/tallyctl/setup/packages.h"

#include "cmd/tallyctl/child.h"
#include "cmd/tallyctl/locate/mount_table.h"

#include <limits.h>
#include <stdlib.h>
#include <string.h>

#define QUERY_NS INT64_C(60000000000)
/* The exit status of dpkg-query if no package has such a file. */
#define DPKG_NO_MATCH 1

/* A package can list a file below /usr/lib as below /lib, which is a link to that directory. */
static const char *without_usr(const char *path)
{
	const char *below = path_below("/usr", path);

	return below && *below ? below - 1 : path;
}

static bool is_below(const char *directory, const char *path)
{
	const char *rest = path_below(directory, path);

	if (!rest)
		rest = path_below(without_usr(directory), path);
	return rest && *rest;
}

static void packages_add_line(struct packages *p, const char *directory, char *line)
{
	char *colon = strstr(line, ": /");

	line[strcspn(line, "\n")] = '\0';
	/* A line about a diversion begins with words, and not with a list of packages. */
	if (!colon || line[strcspn(line, " ,:")] == ' ' || !is_below(directory, colon + 2))
		return;
	*colon = '\0';
	writer_raw(&p->files, line, strlen(line) + 1);
	writer_raw(&p->files, colon + 2, strlen(colon + 2) + 1);
}

/* Returns false if the program exists, but ends with a status above `status_max`. */
static bool packages_ask(struct packages *p, const char *directory, char *const argv[],
			 int status_max)
{
	char *line = NULL;
	size_t capacity = 0;
	FILE *output;
	const int status = child_capture(argv, QUERY_NS, &output);

	while (output && getline(&line, &capacity, output) > 0)
		packages_add_line(p, directory, line);
	free(line);
	if (output)
		fclose(output);
	return status <= status_max || status == CHILD_NOT_FOUND;
}

const char *packages_read(const char *directory, struct packages *out)
{
	char pattern[PATH_MAX + 4];
	char *const dpkg[] = {"dpkg-query", "--search", pattern, NULL};
	char *const rpm[] = {"rpm", "-qa", "--queryformat", "[%{=NAME}: %{FILENAMES}\\n]", NULL};

	/* The pattern may match too much, because each line is checked again. */
	snprintf(pattern, sizeof(pattern), "*%s/*", without_usr(directory));
	for (char *at = pattern; (at = strpbrk(at, "[\\"));)
		*at = '?';
	if (!packages_ask(out, directory, dpkg, DPKG_NO_MATCH))
		return dpkg[0];
	return packages_ask(out, directory, rpm, 0) ? NULL : rpm[0];
}

const char *packages_owner_below(const struct packages *p, const char *directory)
{
	for (size_t at = 0; at < p->files.size;) {
		const char *package = (const char *)p->files.data + at;
		const char *file = package + strlen(package) + 1;

		at += strlen(package) + strlen(file) + 2;
		if (is_below(directory, file))
			return package;
	}
	return NULL;
}

void packages_free(struct packages *p)
{
	writer_free(&p->files);
}
