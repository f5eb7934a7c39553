/* Writes the commands of git-fast-import(1), for `tallyctl export`. */
#include "cmd/tallyctl/history/fast_import.h"

#include "base/clock.h"
#include "base/escape.h"
#include "store/mvcc/mvcc.h"

#include <inttypes.h>
#include <stdio.h>
#include <strings.h>
#include <sys/stat.h>

/* Returns true if a name ends here for Windows, which ignores dots, blanks and a stream's name. */
static bool fast_import_name_ends(const char *rest)
{
	rest += strspn(rest, ". ");
	return *rest == '\0' || *rest == ':';
}

/* Returns true if git takes a name for `reserved`. As in git's path.c, that includes the spellings
 * which Windows treats as equal. */
static bool fast_import_name_is(const char *name, const char *reserved)
{
	return strncasecmp(name, reserved, strlen(reserved)) == 0 &&
	       fast_import_name_ends(name + strlen(reserved));
}

/* Does the same, but includes Windows's short names of eight characters: gitmod~1 to gitmod~4, or
 * the start of `hashed`, a tilde and a number. */
static bool fast_import_name_stands_for(const char *name, const char *reserved, const char *hashed)
{
	const size_t tilde = strcspn(name, "~");

	if (tilde > 6 || !name[tilde])
		return fast_import_name_is(name, reserved);
	const char *number = name + tilde + 1;
	if (strspn(number, "0123456789") != 7 - tilde || *number == '0' ||
	    !fast_import_name_ends(name + 8))
		return false;
	return strncasecmp(name, hashed, tilde) == 0 ||
	       (tilde == 6 && *number <= '4' && strncasecmp(name, reserved + 1, 6) == 0);
}

/* Removes the invisible characters that macOS ignores in a name. As in git's utf8.c, an invalid
 * character ends the name. */
static void fast_import_name_fold(char *name)
{
	const unsigned char *at = (unsigned char *)name;

	for (size_t size; *at && (size = escape_utf8_size(at, strnlen((const char *)at, 4)));
	     at += size) {
		const unsigned c = escape_code_point(at, size);
		if (c == 0xfffe || c == 0xffff)
			break;
		if (!(c >= 0x200c && c <= 0x200f) && !(c >= 0x202a && c <= 0x202e) &&
		    !(c >= 0x206a && c <= 0x206f) && c != 0xfeff)
			name = (char *)memmove(name, at, size) + size;
	}
	*name = '\0';
}

/* Returns git's mode for a file, or 0 if git can't hold its type or its name. .gitmodules must be a
 * regular file, and .gitattributes must not be a directory. */
uint32_t fast_import_mode(const char *path, uint32_t mode)
{
	char text[MVCC_KEY_MAX + 1], *rest = text;

	snprintf(text, sizeof(text), "%s", path);
	for (char *name; (name = strsep(&rest, "/\\"));) {
		fast_import_name_fold(name);
		if (fast_import_name_is(name, ".git") || fast_import_name_is(name, "git~1") ||
		    ((rest || S_ISLNK(mode)) &&
		     fast_import_name_stands_for(name, ".gitmodules", "gi7eba")) ||
		    (rest && fast_import_name_stands_for(name, ".gitattributes", "gi7d29")))
			return 0;
	}
	if (S_ISREG(mode))
		return S_IFREG | (mode & S_IXUSR ? 0755 : 0644);
	return S_ISLNK(mode) ? S_IFLNK : 0;
}

void fast_import_blob(uint64_t mark, uint64_t size)
{
	printf("blob\nmark :%" PRIu64 "\ndata %" PRIu64 "\n", mark, size);
}

/* Prints a name without the characters that would end it in a commit's header. */
static void fast_import_word(const char *text)
{
	for (; *text; text++)
		putchar(strchr("<>\n", *text) ? '?' : *text);
}

/* Prints "ROLE USER <USER@NODE> TIME". A name that was not recorded is not looked up, because the
 * result would depend on the machine. */
static void fast_import_person(const char *role, const char *name, uint32_t uid, const char *node,
			       int64_t time_ns)
{
	char number[16];

	snprintf(number, sizeof(number), "%" PRIu32, uid);
	if (!name[0])
		name = uid == AUTHOR_NOBODY ? "tallyfs" : number;
	printf("%s ", role);
	fast_import_word(name);
	fputs(" <", stdout);
	fast_import_word(name);
	putchar('@');
	fast_import_word(node[0] ? node : "tallyfs");
	printf("> %" PRId64 " +0000\n", time_ns > 0 ? time_ns / NS_PER_S : 0);
}

void fast_import_commit(const struct author *a, int64_t time_ns, const char *message,
			uint64_t revision)
{
	char trailer[48];

	snprintf(trailer, sizeof(trailer), "\n\nTallyfs-Revision: %" PRIu64 "\n", revision);
	puts("commit refs/heads/main");
	/* After sudo, the person is the author, and root is the committer. */
	fast_import_person("author", a->login_uid ? a->login : a->user,
			   a->login_uid ? a->login_uid : a->uid, a->node, time_ns);
	fast_import_person("committer", a->user, a->uid, a->node, time_ns);
	printf("data %zu\n%s%s", strlen(message) + strlen(trailer), message, trailer);
}

/* Prints a path in C's quotes, and ends the line. */
static void fast_import_path(const char *path)
{
	putchar('"');
	for (const unsigned char *at = (const unsigned char *)path; *at; at++)
		if (*at < ' ' || strchr("\"\\", *at))
			printf("\\%03o", *at);
		else
			putchar(*at);
	puts("\"");
}

void fast_import_delete(const char *path)
{
	fputs("D ", stdout);
	fast_import_path(path);
}

void fast_import_file(const char *path, uint32_t mode, uint64_t mark)
{
	printf("M %" PRIo32 " :%" PRIu64 " ", mode, mark);
	fast_import_path(path);
}
