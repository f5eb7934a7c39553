/* passwd.c: both files have lines of the form NAME:PASSWORD:ID:... */
#include "store/owners/passwd.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

const char *const passwd_paths[2] = {"/etc/passwd", "/etc/group"};

/* Like glibc, this skips leading spaces, comments, and the + and - lines of NIS. */
static void add_line(const char *line, enum account_kind kind, struct id_set *seen,
		     struct writer *out)
{
	line += strspn(line, " \t");
	const struct span name = {line, strcspn(line, ":")};
	const char *field = line[name.size] ? strchr(line + name.size + 1, ':') : NULL;
	const uint64_t id = field ? strtoull(field + 1, NULL, 10) : 0;

	if (!id_is_translated(id) || strchr("#+-:", line[0]) || name.size > ACCOUNT_NAME_MAX ||
	    id_set_has(seen, kind, id))
		return;
	id_set_add(seen, kind, id);
	accounts_add(out, kind, id, name);
}

static bool read_file(const char *path, enum account_kind kind, struct writer *out)
{
	FILE *file = fopen(path, "re");
	struct id_set seen = {0};
	char *line = NULL;
	size_t room = 0, count = 0;

	if (!file)
		return errno == ENOENT;
	for (; getline(&line, &room, file) > 0; count++)
		add_line(line, kind, &seen, out);
	const bool whole = count > 0 && !ferror(file);
	free(line);
	fclose(file);
	return whole;
}

struct accounts *passwd_read(const char *const paths[2], bool *whole)
{
	struct writer list = {0};

	*whole = read_file(paths[ACCOUNT_USER], ACCOUNT_USER, &list);
	*whole &= read_file(paths[ACCOUNT_GROUP], ACCOUNT_GROUP, &list);
	struct accounts *local = accounts_decode(span_of_writer(&list));
	writer_free(&list);
	return local;
}
