/* definitions.c: a "definition" is a file in which `tallyctl adopt` stores the settings of a copy
 * (an adopted directory). It has lines "option = value" for all members, and then sections that
 * begin with "[member]". This file finds those parts, and tallyctl parses the options. */
#include "store/command/definitions.h"

#include "base/alloc.h"
#include "base/crc32c.h"
#include "store/command/tree.h"
#include "store/mvcc/copy.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

bool key_is_definition(struct span key)
{
	return tree_has(span_of_string(DEFINITIONS_DIR), key);
}

struct span definition_common_lines(const char *text)
{
	const char *next = strstr(text, "\n[");

	return (struct span){text, next ? (size_t)(next + 1 - text) : strlen(text)};
}

bool definition_member_lines(const char *text, const char *member, struct span *out)
{
	const size_t size = strlen(member);

	for (const char *at = text; (at = strstr(at, "\n["));) {
		at += strlen("\n[");
		if (strncmp(at, member, size) != 0 || strncmp(at + size, "]\n", 2) != 0)
			continue;
		/* The search begins at the newline, because the next line may name a member. */
		const struct span lines = definition_common_lines(at + size + 1);
		*out = (struct span){(const char *)lines.data + 1, lines.size - 1};
		return true;
	}
	return false;
}

bool definition_value(struct span lines, const char *option, char *out, size_t size)
{
	const size_t skip = strlen(option) + strlen(" = ");
	const char *at = lines.data, *const end = at + lines.size;

	for (const char *stop; (stop = memchr(at, '\n', (size_t)(end - at))); at = stop + 1)
		if (stop >= at + skip && strncmp(at, option, strlen(option)) == 0 &&
		    strncmp(at + strlen(option), " = ", strlen(" = ")) == 0)
			return snprintf(out, size, "%.*s", (int)(stop - at - skip), at + skip) <
			       (int)size;
	return false;
}

/* Turns /etc/nginx into etc-nginx. A checksum is appended if the ID is truncated or ambiguous, as
 * for /a-b and /a/b. */
const char *copy_id_of_path(const char *path, char out[COPY_ID_BYTES])
{
	const char *at = path + 1;
	bool exact = true;
	size_t size = 0;

	for (; *at && size < COPY_ID_BYTES - 16; at++) {
		const bool plain = isalnum((unsigned char)*at) || *at == '_' || *at == '.';
		out[size++] = plain ? *at : '-';
		exact &= plain || *at == '/';
	}
	out[size] = '\0';
	if (!exact || *at)
		snprintf(out + size, COPY_ID_BYTES - size, "-%08x", crc32c(0, path, strlen(path)));
	return out;
}

/* Returns true if walks and etcd's clients skip the key: from format 10 on, and on a mirror. */
bool definitions_hide(struct mvcc *m, struct span key)
{
	return key_is_definition(key) && (mvcc_format(m) >= MVCC_FORMAT_10 || mvcc_is_sparse(m));
}

int definitions_dir_is_foreign(struct mvcc *m, uint64_t revision)
{
	struct record r;
	const int error = mvcc_get(m, span_of_string(DEFINITIONS_DIR), revision, &r);
	if (error)
		return error == -ENOENT ? 0 : error;
	/* A mirror that gets only some definitions sees no owner here, and a link count of 1. */
	const bool is_partial = mvcc_is_sparse(m) && S_ISDIR(r.mode) && r.nlink == 1;
	const bool is_foreign = !is_partial && tree_owner(r.xattrs).size == 0;
	record_done(&r);
	return is_foreign;
}

/* Returns the malloc'ed text, or NULL. Only a file with an owner name is a real definition. */
char *definition_read(struct mvcc *m, const struct record *r)
{
	if (!S_ISREG(r->mode) || tree_owner(r->xattrs).size == 0)
		return NULL;
	char *text = xcalloc(r->size + 1, 1);
	if (mvcc_read(m, r, 0, text, r->size) == (ssize_t)r->size)
		return text;
	free(text);
	return NULL;
}
