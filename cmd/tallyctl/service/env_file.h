/* env_file.h: reads and writes the files of systemd's EnvironmentFile=; see systemd.exec(5). */
#ifndef TALLY_CMD_TALLYCTL_SERVICE_ENV_FILE_H
#define TALLY_CMD_TALLYCTL_SERVICE_ENV_FILE_H

#include "base/codec.h"

struct env_file {
	struct writer text, value;
	const char *at;
	unsigned lines; /* The number of newlines before `at`. */
};

/* An assignment, a comment or an empty line. It lives until the next call. */
struct env_line {
	unsigned number;
	struct span text; /* All of it, even several lines, without the last line end. */
	char name[64];    /* Empty unless it is an assignment. */
	const char *value;
	bool has_comment; /* True if the value has an unquoted " #", which only sh ignores. */
	/* Why systemd would ignore the line or not read it as it looks, or NULL. */
	const char *problem;
};

/* Reads the file into memory. Returns 0 or a negative errno. Always call env_file_close. */
int env_file_open(const char *path, struct env_file *out);
/* Returns false at the end of the file. */
bool env_file_next(struct env_file *f, struct env_line *out);
void env_file_close(struct env_file *f);
/* Appends a line that means the same to systemd and to sh. */
void env_file_write(struct writer *w, const char *name, const char *value);

#endif
