/* Reads and writes a node's configuration, in the syntax that systemd and sh(1) have in common. */
#include "cmd/tallyctl/service/service_conf.h"

#include "base/durable_file.h"
#include "base/path_trust.h"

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

bool option_list_get(const char *list, const char *name, char value[PATH_MAX])
{
	size_t name_size = strlen(name);
	bool found = false;

	for (const char *at = list; *at; at += strspn(at, ",")) {
		size_t size = strcspn(at, ",");
		if (strcspn(at, ",=") == name_size && strncmp(at, name, name_size) == 0) {
			size_t skip = name_size + (size > name_size);
			snprintf(value, PATH_MAX, "%.*s", (int)(size - skip), at + skip);
			found = true;
		}
		at += size;
	}
	return found;
}

bool option_list_has(const char *list, const char *name)
{
	char value[PATH_MAX];

	return option_list_get(list, name, value);
}

void option_list_remove(char *list, const char *name)
{
	for (char *at = list; *at;) {
		char *next = at + strcspn(at, ",");
		if (strcspn(at, ",=") != strlen(name) || strncmp(at, name, strlen(name)) != 0)
			at = next + (*next != '\0');
		else if (*next)
			memmove(at, next + 1, strlen(next));
		else
			*(at -= at > list) = '\0'; /* The last option: cut at its comma. */
	}
}

void option_list_append(char *list, const char *options, size_t size)
{
	size_t used = strlen(list);

	if (size > 0)
		snprintf(list + used, NODE_OPTIONS_BYTES - used, "%s%.*s", used ? "," : "",
			 (int)size, options);
}

/* Adds each option of `given` to `list`, replacing another value or its opposite (ro and rw, X and
 * noX). An option that already has the same value keeps its position. */
static void merge_in_order(char *list, const char *given)
{
	char name[64], opposite[sizeof(name) + 2], current[PATH_MAX];

	for (const char *at = given; *(at += strspn(at, ",")); at += strcspn(at, ",")) {
		const size_t size = strcspn(at, ","), name_size = strcspn(at, ",=");
		const size_t skip = name_size + (size > name_size);
		snprintf(name, sizeof(name), "%.*s", (int)name_size, at);
		if (strcmp(name, "ro") == 0 || strcmp(name, "rw") == 0)
			snprintf(opposite, sizeof(opposite), "%s", name[1] == 'o' ? "rw" : "ro");
		else if (strncmp(name, "no", 2) == 0)
			snprintf(opposite, sizeof(opposite), "%s", name + 2);
		else
			snprintf(opposite, sizeof(opposite), "no%s", name);
		option_list_remove(list, opposite);
		if (option_list_get(list, name, current) &&
		    span_equal(span_of_string(current), (struct span){at + skip, size - skip}))
			continue;
		option_list_remove(list, name);
		option_list_append(list, at, size);
	}
}

void option_list_merge(char *list, const char *given)
{
	char deduplicated[NODE_OPTIONS_BYTES] = "";

	/* An option that `given` itself overrides must not move anything in the list. */
	merge_in_order(deduplicated, given);
	merge_in_order(list, deduplicated);
}

/* If the line assigns to `name`, copies the value without its quotes. */
static void read_setting(const char *line, const char *name, char *out, size_t out_size)
{
	if (strncmp(line, name, strlen(name)) != 0)
		return;
	const char *value = line + strlen(name);
	int size = (int)strcspn(value, "\n");
	int quoted = size >= 2 && strchr("'\"", value[0]) && value[size - 1] == value[0];
	snprintf(out, out_size, "%.*s", size - 2 * quoted, value + quoted);
}

int service_conf_read(struct service_conf *c)
{
	char path[NODE_FILE_BYTES], *line = NULL;
	size_t size = 0;
	FILE *f = fopen(service_conf_path(c, "conf", path), "re");

	if (!f)
		return -errno;
	c->data[0] = c->mountpoint[0] = c->options[0] = c->backups[0] = '\0';
	while (getline(&line, &size, f) > 0) {
		read_setting(line, "SNAPSHOTS=", c->backups, sizeof(c->backups));
		read_setting(line, "DATA=", c->data, sizeof(c->data));
		read_setting(line, "MOUNTPOINT=", c->mountpoint, sizeof(c->mountpoint));
		read_setting(line, "OPTIONS=", c->options, sizeof(c->options));
	}
	free(line);
	fclose(f);
	return c->data[0] ? 0 : -EINVAL;
}

bool service_conf_find(struct service_conf *c,
		       bool (*wanted)(const struct service_conf *c, const void *ctx),
		       const void *ctx)
{
	DIR *dir = path_trust_content(c->dir, NULL) == 0 ? opendir(c->dir) : NULL;
	bool found = false;

	for (struct dirent *e; dir && !found && (e = readdir(dir));) {
		const char *dot = strrchr(e->d_name, '.');
		if (!dot || strcmp(dot, ".conf") != 0)
			continue;
		snprintf(c->instance, sizeof(c->instance), "%.*s", (int)(dot - e->d_name),
			 e->d_name);
		found = service_conf_read(c) == 0 && wanted(c, ctx);
	}
	if (dir)
		closedir(dir);
	return found;
}

bool service_conf_has_data(const struct service_conf *c, const void *data)
{
	return !data || strcmp(c->data, data) == 0;
}

bool service_conf_mounts_at(const struct service_conf *c, const void *mountpoint)
{
	return !mountpoint || strcmp(c->mountpoint, mountpoint) == 0;
}

static void write_setting(struct writer *w, const char *name, const char *value)
{
	size_t quotes = strpbrk(value, " \t\"\\$`;&|<>()~#") ? 1 : 0;

	writer_raw(w, name, strlen(name));
	writer_raw(w, "'", quotes);
	writer_raw(w, value, strlen(value));
	writer_raw(w, "'", quotes);
	writer_u8(w, '\n');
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
static void copy_lines(struct writer *w, FILE *old, struct setting *settings)
{
	char *line = NULL;
	size_t size = 0;

	while (getline(&line, &size, old) > 0) {
		struct setting *s = settings;
		while (s->name && strncmp(line, s->name, strlen(s->name)) != 0)
			s++;
		if (!s->name) {
			writer_raw(w, line, strcspn(line, "\n"));
			writer_u8(w, '\n');
		} else if (s->value && !s->written) {
			write_setting(w, s->name, s->value);
			s->written = true;
		}
	}
	free(line);
}

/* Writes the content of NAME.conf. `old` is the present file, or NULL for a new one. */
static struct span write_settings(struct writer *w, const struct service_conf *c, FILE *old)
{
	struct setting settings[] = {
		{.name = "DATA=", .value = c->data, .comment = CONF_DATA},
		{.name = "MOUNTPOINT=",
		 .value = c->mountpoint[0] ? c->mountpoint : NULL,
		 .comment = CONF_MOUNTPOINT},
		{.name = "OPTIONS=", .value = c->options, .comment = CONF_OPTIONS},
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
		write_setting(w, s->name, s->value);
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
	FILE *old = fopen(service_conf_path(c, "conf", path), "re");

	if (!old && errno != ENOENT)
		return -errno;
	const struct span content = write_settings(&w, c, old);
	const int error = old && ferror(old) ? -EIO : replace_file(c, "conf", 0644, content);
	if (old)
		fclose(old);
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
