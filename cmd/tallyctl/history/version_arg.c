/* Splits the path of an old version, such as app@-1, into a key and a revision, as the mount does.
 * Such names are "reserved", except for forms like app@10m, which real files may have too. */
#include "cmd/tallyctl/history/version_arg.h"

#include "base/clock.h"
#include "base/shell_word.h"
#include "cmd/tallyctl/tree/changes.h"
#include "cmd/tallyctl/tree/cuts.h"
#include "cmd/tallyctl/paste.h"
#include "cmd/tallyctl/revision_arg.h"
#include "fs/inode/path.h"
#include "store/command/command.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* The parts of a path such as conf@-1/app. */
struct versioned_path {
	enum path_shape shape;
	char path[2 * PATH_MAX];    /* The path without the version: conf/app. */
	size_t base_size;           /* The length of the part that the version belongs to: conf. */
	size_t name_size;           /* The length up to the end of the version: conf@-1. */
	char version[NAME_MAX + 1]; /* The text after the @. It is empty for app@. */
	bool reserved;              /* False for a name that files may have too, such as app@10m. */
};

/* Returns 0 if the path is a file at `revision` (0 for now), and otherwise -EISDIR or -ENOENT. */
static int probe_content(struct ctl *ctl, struct span path, uint64_t revision)
{
	struct client_call call = {.endpoint = CLIENT_ANY};
	int error = ctl_call_quietly(ctl, &call,
				     &(struct rpc_request){.type = REQUEST_SAVES,
							   .key = path,
							   .rev = revision,
							   .limit = 1,
							   .query.question = ASK_CONTENTS});
	/* After any other error, the caller's next request fails too, and reports it. */
	const bool lacks =
		!error && (call.response.error == -EISDIR || call.response.error == -ENOENT);
	const int result = lacks ? call.response.error : 0;
	client_call_done(&call);
	return result;
}

/* For a path that is gone, finds the last revision at which it was a file. Otherwise gives 0. */
static int find_deleted_file(struct ctl *ctl, struct span path, uint64_t *revision)
{
	struct rpc_request r = {.type = REQUEST_LOG, .key = path, .limit = 1};
	struct client_call call = {.endpoint = CLIENT_ANY};
	const int status = ctl_call(ctl, &call, &r);
	const uint64_t deleted = status == CTL_DONE && call.response.kvs_count > 0
					 ? call.response.kvs[0].mod_revision
					 : 0;

	client_call_done(&call);
	*revision = deleted > 1 && probe_content(ctl, path, deleted - 1) == 0 ? deleted - 1 : 0;
	return status;
}

/* Finds the revision for -N. For a file, it steps back through N earlier contents, as NAME@-N does.
 * For other paths, it steps back N edits, skipping those that changed only timestamps. */
static int count_back(struct ctl *ctl, struct span path, uint64_t steps, uint64_t *revision)
{
	const int kind = path.size > 0 ? probe_content(ctl, path, 0) : -EISDIR;
	uint64_t last = 0;
	int status = kind == -ENOENT ? find_deleted_file(ctl, path, &last) : CTL_DONE;
	const bool file = kind == 0 || last > 0;
	struct changes page = {.path = path,
			       .revision = last,
			       .query.question = file ? ASK_CONTENTS : ASK_LOG,
			       .limit = file ? steps : 0};
	/* Version -1 of a deleted file is its last content. */
	uint64_t found = last > 0;

	*revision = last ? last : UINT64_MAX;
	if (status != CTL_DONE || found == steps)
		return status;
	do {
		status = changes_fetch(ctl, &page);
		for (uint32_t i = 0; i < page.count && found < steps; i++) {
			const uint64_t before = page.all[i].revision[OLD];
			if (before == 0 || before >= *revision || !(file || page.all[i].aspects))
				continue;
			*revision = before;
			found++;
		}
	} while (status == CTL_DONE && page.more && found < steps);
	changes_done(&page);
	/* Before the end of a cut, the log lacks edits, so the count would be wrong. */
	if (status != CTL_DONE ||
	    (found == steps && (file || cuts_all_end_by(ctl, path, *revision))))
		return status;
	cuts_note(ctl, page.path);
	return ctl_refuse("%.300s: found no version -%" PRIu64
			  ": choose a revision from `tallyctl log`",
			  ctl->location->whole_path, steps);
}

int version_arg_resolve(struct ctl *ctl, struct span path, const char *text, uint64_t *revision)
{
	const uint64_t steps = revision_arg_steps(text);

	return steps ? count_back(ctl, path, steps, revision)
		     : revision_arg_resolve(ctl, text, revision);
}

/* Fills *out for a path whose component at `name` has a version, starting with the @ at `mark`. */
static void split_at(const char *text, const char *name, const char *mark,
		     struct versioned_path *out)
{
	const char *version = mark + 1, *rest = strchrnul(mark, '/');

	/* The directory app@ has a file for each version, such as app@/120. */
	if (version == rest && *rest)
		rest = strchrnul(++version, '/');
	out->name_size = (size_t)(rest - text);
	snprintf(out->version, sizeof(out->version), "%.*s", (int)(rest - version), version);
	/* If the component starts with the @, as in conf/@120/app, drop one adjacent slash too. */
	out->base_size = (size_t)(mark - text) - (mark == name && name > text);
	snprintf(out->path, sizeof(out->path), "%.*s%s", (int)out->base_size, text,
		 rest + (mark == text && *rest));
}

/* Returns false if no component of `text` has the form of an old version. */
static bool split(const char *text, struct versioned_path *out)
{
	char name[NAME_MAX + 1];

	for (const char *at = text; *at; at += strspn(at, "/")) {
		const size_t size = strcspn(at, "/");
		snprintf(name, sizeof(name), "%.*s", (int)size, at);
		struct path_name p = path_parse(name, IN_SUBDIR, PATH_MARK);
		out->reserved = p.shape != PATH_PLAIN;
		if (!out->reserved)
			p = path_parse_unreserved(name, PATH_MARK, clock_wall_ns());
		if (p.shape != PATH_PLAIN && p.shape != PATH_WATCH && size < sizeof(name)) {
			split_at(text, at, at + p.base_len, out);
			out->shape = p.shape;
			/* A date in a path is in UTC, and the @ keeps it so as an argument. */
			if (path_is_date(out->version))
				snprintf(out->version, sizeof(out->version), "%s",
					 name + p.base_len);
			return true;
		}
		at += size;
	}
	return false;
}

bool version_arg_refuse(const char *command, const char *text)
{
	struct versioned_path v;

	if (!split(text, &v))
		return false;
	if (v.shape == PATH_IF || v.shape == PATH_LEASE) {
		ctl_message("%.200s works only in the mount: use `tallyctl %s`", text,
			    v.shape == PATH_IF ? "put KEY --if-unchanged REV"
					       : "hold FILE TEXT -- COMMAND");
		return true;
	}
	const char *path = v.path[0] ? v.path : "/";
	ctl_message("%.200s is a name reserved for an old version, which %s does not take: to "
		    "restore it, run `tallyctl rollback %s %s%s`",
		    text, command, shell_word(path).text,
		    shell_word(v.version[0] ? v.version : "REV").text, paste_node());
	return true;
}

/* Makes the requests that find the revision work without a quorum, as `get` itself then does. */
static int choose_serial_node(struct ctl *ctl)
{
	struct client_call call = {.endpoint = CLIENT_ANY};
	const int status =
		ctl_call(ctl, &call,
			 &(struct rpc_request){.type = REQUEST_REVISION, .flags = REQUEST_SERIAL});

	ctl->serial = true;
	ctl->serial_endpoint = call.endpoint;
	client_call_done(&call);
	return status;
}

/* Sets *real if `text` names a real file, which takes precedence over an old version. Even a
 * reserved name can be one, if rev_mark= has replaced the @. An unreserved name such as
 * dump@2026-11-22 also counts after its deletion, so that its history stays readable. */
static int is_real_name(struct ctl *ctl, const char *text, const struct versioned_path *v,
			bool *real)
{
	const size_t skip = strncmp(text, "./", 2) == 0 ? 2 : 0;
	struct changes page = {
		.path = {text + skip, v->name_size - skip}, .limit = 1, .more = !v->reserved};

	*real = false;
	if (!command_key_valid(page.path))
		return CTL_DONE;
	int status = ctl_key_exists(ctl, page.path, real);
	while (status == CTL_DONE && !*real && page.more) {
		status = changes_fetch(ctl, &page);
		*real = page.count > 0;
	}
	changes_done(&page);
	return status;
}

/* Resolves the version in `v` into l->revision. Only `log` accepts an empty version, as in app@. */
static int find_revision(struct ctl *ctl, const struct versioned_path *v, struct ctl_location *l)
{
	const struct ctl_options *o = ctl->options;
	char base[sizeof(v->path)];
	struct span key;

	if (strcmp(o->key.rev, "0") != 0 || o->log.follow)
		return ctl_misuse("%.300s names a version already: leave out %s", l->typed,
				  o->log.follow ? "--follow" : "--rev");
	if (!v->version[0] && strcmp(o->args[0], "log") == 0)
		return CTL_DONE;
	if (!v->version[0])
		return ctl_misuse("%.300s: add a version after the @, such as -1 or a revision "
				  "from `tallyctl log`",
				  l->typed);
	snprintf(base, sizeof(base), "%.*s", (int)v->base_size, v->path);
	const int status = ctl_tree_path(base[0] ? base : "/", &key);
	return status == CTL_DONE ? version_arg_resolve(ctl, key, v->version, &l->revision)
				  : status;
}

/* Refuses a version for a command that takes none. As in the mount, an unreserved name such as
 * dump@2026-11-22 counts as a version only if there is a file "dump". */
static int refuse_unless_new(struct ctl *ctl, const char *text, const struct versioned_path *v)
{
	const struct span base = {v->path, v->base_size};
	const char *command = ctl->options->args[0];
	bool is_version = v->reserved;
	const int status = !is_version && command_key_valid(base)
				   ? ctl_key_exists(ctl, base, &is_version)
				   : CTL_DONE;

	if (status != CTL_DONE || !is_version || (!v->reserved && probe_content(ctl, base, 0) != 0))
		return status;
	/* The whole path makes the advice independent of the working directory. */
	if (!version_arg_refuse(command, ctl->location->whole_path))
		version_arg_refuse(command, text);
	return CTL_REFUSED;
}

/* If the path argument (*l->slot) names an old version, strips that, and sets l->revision. */
int version_arg_take(struct ctl *ctl, enum version_use use, struct ctl_location *l)
{
	const struct ctl_options *o = ctl->options;
	const char *text = l->slot ? *l->slot : "";
	struct versioned_path v;
	bool real = false;

	/* A prefix such as getty@ is only the beginning of a name. */
	if (!split(text, &v) || (o->key.prefix && !text[v.name_size]))
		return CTL_DONE;
	int status = o->serial && !ctl->serial ? choose_serial_node(ctl) : CTL_DONE;
	if (status == CTL_DONE)
		status = is_real_name(ctl, text, &v, &real);
	if (status != CTL_DONE || real)
		return status;
	if (use == VERSIONS_REFUSED || v.shape == PATH_IF || v.shape == PATH_LEASE)
		return refuse_unless_new(ctl, text, &v);
	if ((status = find_revision(ctl, &v, l)) != CTL_DONE)
		return status;
	/* What remains of 120@-1 must not look like a revision. */
	const bool needs_dot =
		use == VERSIONS_OF_PATH &&
		(!v.path[0] || revision_arg_parse(v.path, &(struct revision_arg){0}));
	snprintf(l->argument, sizeof(l->argument), "%s%.*s", needs_dot ? "./" : "",
		 (int)sizeof(v.path) - 3, v.path);
	*l->slot = l->argument;
	return CTL_DONE;
}
