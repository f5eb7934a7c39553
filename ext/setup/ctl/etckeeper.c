/* Keeps the mount point `name` out of etckeeper's git repository in `top` (/etc), by .gitignore. */
#include "ext/setup/ctl/etckeeper.h"

#include "cmd/tallyctl/service/service.h"

#include <errno.h>
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static FILE *open_gitignore(const char *top, const char *mode)
{
	char path[PATH_MAX];

	snprintf(path, sizeof(path), "%s/.gitignore", top);
	return fopen(path, mode);
}

/* Returns true if a pattern of gitignore(5) covers the directory `name`, or all that is in it. */
static bool pattern_covers(char *pattern, const char *name)
{
	const int flags = FNM_PATHNAME | FNM_LEADING_DIR;
	char *slash = strrchr(pattern, '/');
	const bool anchored = slash && (slash[1] || slash != strchr(pattern, '/'));

	/* Treat a trailing slash, with or without stars after it, as the directory itself. */
	if (slash && !slash[1 + strspn(slash + 1, "*")])
		*slash = '\0';
	if (anchored)
		return fnmatch(pattern + (*pattern == '/'), name, flags) == 0;
	for (const char *at = name; *at; at += strspn(at, "/")) {
		if (fnmatch(pattern, at, flags) == 0)
			return true;
		at += strcspn(at, "/");
	}
	return false;
}

bool etckeeper_ignores(const char *top, const char *name)
{
	FILE *f = open_gitignore(top, "re");
	char *line = NULL;
	size_t size = 0;
	bool ignored = false;

	/* The last matching line decides, and "!" includes a name again. */
	while (f && getline(&line, &size, f) > 0) {
		line[strcspn(line, "\r\n")] = '\0';
		if (line[0] != '#' && pattern_covers(line + (line[0] == '!'), name))
			ignored = line[0] != '!';
	}
	free(line);
	if (f)
		fclose(f);
	return ignored;
}

bool etckeeper_tracks(const char *top, const char *name)
{
	char repository[PATH_MAX];

	snprintf(repository, sizeof(repository), "%s/.git", top);
	return access(repository, F_OK) == 0 &&
	       program_succeeds((const char *[]){"git", "--literal-pathspecs", "-C", top,
						 "ls-files", "--error-unmatch", "--", name, NULL});
}

int etckeeper_ignore(const char *top, const char *name)
{
	FILE *f = open_gitignore(top, "r+e");

	if (!f)
		return -errno;
	int error = fseek(f, 0, SEEK_END) == 0 ? 0 : -errno;
	if (!error) {
		/* The first newline completes a last line that lacks one. */
		fputs("\n# tallyfs: a checkout here would change these files on all machines.\n/",
		      f);
		for (const char *at = name; *at; at++)
			fprintf(f, "%s%c", strchr("\\*?[ ", *at) ? "\\" : "", *at);
		fputc('\n', f);
		error = fflush(f) == 0 && fsync(fileno(f)) == 0 ? 0 : -errno;
	}
	fclose(f);
	return error;
}
