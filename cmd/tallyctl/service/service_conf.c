/* Reads and writes a node's configuration, by the rules of systemd's EnvironmentFile=. */
#include "cmd/tallyctl/service/service_conf.h"

#include "base/clock.h"
#include "base/durable_file.h"
#include "base/path_trust.h"
#include "cmd/tallyctl/locate/path_walk.h"
#include "cmd/tallyctl/service/env_file.h"

#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

const char *service_conf_path(const struct service_conf *c, const char *suffix,
			      char out[NODE_FILE_BYTES])
{
	snprintf(out, NODE_FILE_BYTES, "%s/%s.%.8s", c->dir, c->instance, suffix);
	return out;
}

void service_conf_name(struct service_conf *c, const char *mountpoint)
{
	const char *slash = strrchr(mountpoint, '/');

	snprintf(c->instance, sizeof(c->instance), "%s", slash && slash[1] ? slash + 1 : "shared");
	for (char *at = c->instance; *at; at++)
		if (!isalnum((unsigned char)*at) && *at != '-')
			*at = '_';
}

/* Resolves a path as those of the command line are, so that the two can be compared. */
static void normalize_path(char path[PATH_MAX])
{
	struct mount_table mounts;
	char real[PATH_MAX];

	mount_table_read(&mounts);
	if (path[0] && path_walk(&mounts, path, NS_PER_S, LINKS_TRUSTED, real) == 0)
		memcpy(path, real, strlen(real) + 1);
	mount_table_free(&mounts);
}

/* Stores the value of an assignment, if it is one of the node's. Returns what is wrong, or NULL. */
static const char *store_setting(struct service_conf *c, const struct env_line *line)
{
	const struct {
		const char *name;
		char *value;
		size_t size;
	} fields[] = {{"DATA", c->data, sizeof(c->data)},
		      {"MOUNTPOINT", c->mountpoint, sizeof(c->mountpoint)},
		      {"SNAPSHOTS", c->backups, sizeof(c->backups)},
		      {"OPTIONS", c->options, sizeof(c->options)}};

	for (size_t i = 0; i < sizeof(fields) / sizeof(*fields); i++) {
		char *value = fields[i].value;
		if (strcasecmp(line->name, fields[i].name) != 0)
			continue;
		if (strcmp(line->name, fields[i].name) != 0)
			return "systemd would ignore this name: write it in capitals";
		if ((size_t)snprintf(value, fields[i].size, "%s", line->value) >= fields[i].size)
			return "the value is too long";
		if (line->has_comment)
			return "systemd would take the comment as part of the value: move it to "
			       "its "
			       "own line";
		if (value != c->options && *value && *value != '/')
			return "give an absolute path, without ~ or variables";
	}
	return NULL;
}

/* Reads all lines, even after a wrong one, so that the node can still be found. */
int service_conf_read(struct service_conf *c)
{
	char path[NODE_FILE_BYTES];
	struct env_file file;
	const int error = env_file_open(service_conf_path(c, "conf", path), &file);

	c->data[0] = c->mountpoint[0] = c->options[0] = c->backups[0] = c->problem[0] = '\0';
	for (struct env_line line; !error && env_file_next(&file, &line);) {
		const char *wrong = store_setting(c, &line);
		if ((line.problem || wrong) && !c->problem[0])
			snprintf(c->problem, sizeof(c->problem), "line %u: %s", line.number,
				 line.problem ? line.problem : wrong);
	}
	env_file_close(&file);
	if (!error && !c->data[0] && !c->problem[0])
		snprintf(c->problem, sizeof(c->problem), "DATA= is missing");
	normalize_path(c->data);
	normalize_path(c->mountpoint);
	option_list_normalize(c->options);
	return error ? error : (c->data[0] ? 0 : -EINVAL);
}

/* Reads the next file of c->dir that ends in .conf, and sets *error to the result. */
static bool read_next(DIR *dir, struct service_conf *c, int *error)
{
	for (struct dirent *e; dir && (e = readdir(dir));) {
		const char *dot = strrchr(e->d_name, '.');
		if (!dot || strcmp(dot, ".conf") != 0)
			continue;
		snprintf(c->instance, sizeof(c->instance), "%.*s", (int)(dot - e->d_name),
			 e->d_name);
		*error = service_conf_read(c);
		return true;
	}
	return false;
}

bool service_conf_find(struct service_conf *c,
		       bool (*wanted)(const struct service_conf *c, const void *ctx),
		       const void *ctx)
{
	DIR *dir = path_trust_content(c->dir, NULL) == 0 ? opendir(c->dir) : NULL;
	bool found = false;

	for (int error; !found && read_next(dir, c, &error);)
		found = !error && wanted(c, ctx);
	if (dir)
		closedir(dir);
	/* Another node's options must not pass for those of a new one. */
	if (!found)
		c->options[0] = '\0';
	return found;
}

int service_conf_check(const char *directory, struct error *why)
{
	struct service_conf c;
	char path[NODE_FILE_BYTES];
	DIR *dir = path_trust_content(directory, NULL) == 0 ? opendir(directory) : NULL;
	int result = 0;

	snprintf(c.dir, sizeof(c.dir), "%s", directory);
	for (int error; !result && read_next(dir, &c, &error);) {
		const bool has_key = access(service_conf_path(&c, "key", path), F_OK) == 0;
		/* The node would restart with another key, and without its other options. */
		if (!error && !c.problem[0] && has_key && !option_list_has(c.options, "secret"))
			snprintf(c.problem, sizeof(c.problem),
				 "OPTIONS= lacks secret=, although the node has a key file: keep "
				 "all options on one line, because only the last OPTIONS= counts");
		/* A file without DATA= and without a key may be another program's. */
		if (c.problem[0] && (!error || has_key))
			result = error_at_path(why, -EINVAL, service_conf_path(&c, "conf", path),
					       c.problem);
	}
	if (dir)
		closedir(dir);
	return result;
}

bool service_conf_has_data(const struct service_conf *c, const void *data)
{
	return !data || strcmp(c->data, data) == 0;
}

bool service_conf_mounts_at(const struct service_conf *c, const void *mountpoint)
{
	return !mountpoint || strcmp(c->mountpoint, mountpoint) == 0;
}

struct setting {
	const char *name;
	const char *value; /* NULL if the file must not have this setting. */
	const char *comment;
	bool written;
};

#define CONF_HEADER                                                                                \
	"# The configuration of a tallyfs node, created by tallyctl. After a change, run\n"        \
	"#     systemctl restart tallyfs@%s\n"                                                     \
	"# Both systemd and sh read this file, so keep each setting on a single line.\n"
#define CONF_DATA "\n# The directory in which this node stores the files and their history.\n"
#define CONF_MOUNTPOINT "\n# The directory in which the shared files appear.\n"
#define CONF_OPTIONS                                                                               \
	"\n# Mount options, separated by commas. To list them all: tallyctl help options\n"        \
	"#     name      the name of this node\n"                                                  \
	"#     secret    the key file that authenticates and encrypts its traffic\n"               \
	"#     cluster   the members to contact first; only read while DATA is empty\n"            \
	"#     client    the port for mirrors and for remote administration\n"                     \
	"#     existing  never create a new cluster, even if DATA is empty\n"

/* Copies the old file with new values, so that the operator's comments and settings survive. */
static void copy_lines(struct writer *w, struct env_file *old, struct setting *settings)
{
	for (struct env_line line; env_file_next(old, &line);) {
		struct setting *s = settings;
		while (s->name && strcmp(line.name, s->name) != 0)
			s++;
		if (!s->name) {
			writer_raw(w, line.text.data, line.text.size);
			writer_u8(w, '\n');
		} else if (s->value && !s->written) {
			env_file_write(w, s->name, s->value);
			s->written = true;
		}
	}
}

/* Writes the content of NAME.conf. `old` is the present file, or NULL for a new one. */
static struct span write_settings(struct writer *w, const struct service_conf *c,
				  struct env_file *old)
{
	struct setting settings[] = {
		{.name = "DATA", .value = c->data, .comment = CONF_DATA},
		{.name = "MOUNTPOINT",
		 .value = c->mountpoint[0] ? c->mountpoint : NULL,
		 .comment = CONF_MOUNTPOINT},
		{.name = "OPTIONS", .value = c->options, .comment = CONF_OPTIONS},
		{0},
	};
	char header[sizeof(CONF_HEADER) + sizeof(c->instance)];

	if (old)
		copy_lines(w, old, settings);
	else
		writer_raw(w, header,
			   (size_t)snprintf(header, sizeof(header), CONF_HEADER, c->instance));
	for (const struct setting *s = settings; s->name; s++) {
		if (!s->value || s->written)
			continue;
		writer_raw(w, s->comment, strlen(s->comment));
		env_file_write(w, s->name, s->value);
	}
	return span_of_writer(w);
}

int service_conf_create(const struct service_conf *c, struct span secret)
{
	char conf[NODE_FILE_BYTES], key_file[NODE_FILE_BYTES];
	struct writer w = {0};
	int error = durable_file_create(service_conf_path(c, "key", key_file), 0600, secret);

	if (error)
		return error;
	error = durable_file_create(service_conf_path(c, "conf", conf), 0644,
				    write_settings(&w, c, NULL));
	if (error)
		unlink(key_file);
	writer_free(&w);
	return error;
}

static int replace_file(const struct service_conf *c, const char *extension, mode_t mode,
			struct span content)
{
	char path[NODE_FILE_BYTES], temporary[NODE_FILE_BYTES];

	return durable_file_replace(AT_FDCWD, service_conf_path(c, "new", temporary),
				    service_conf_path(c, extension, path), mode, content);
}

int service_conf_replace(const struct service_conf *c)
{
	char path[NODE_FILE_BYTES];
	struct writer w = {0};
	struct env_file old;
	int error = env_file_open(service_conf_path(c, "conf", path), &old);

	if (!error || error == -ENOENT)
		error = replace_file(c, "conf", 0644, write_settings(&w, c, error ? NULL : &old));
	env_file_close(&old);
	writer_free(&w);
	return error;
}

int service_conf_replace_secret(const struct service_conf *c, struct span secret)
{
	return replace_file(c, "key", 0600, secret);
}

int service_conf_delete(const struct service_conf *c)
{
	char path[NODE_FILE_BYTES];

	if (unlink(service_conf_path(c, "conf", path)) != 0)
		return -errno;
	return unlink(service_conf_path(c, "key", path)) != 0 && errno != ENOENT ? -errno : 0;
}
