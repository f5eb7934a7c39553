/* The filters of `tallyctl log`. They run in tallyctl. The node only saves work: it omits changes
 * that surely fail, and counts the text of -S, so that the files need no download.
 *
 * -S follows `git log -S`: a change matches if the number of occurrences of the text in the file
 * differs before and after. Binary files and the targets of symlinks are searched too. A deleted
 * and an added file with the same count cancel out if one is a rename of the other. */
#include "cmd/tallyctl/history/search.h"

#include "base/alloc.h"
#include "base/clock.h"
#include "cmd/tallyctl/history/rename.h"
#include "cmd/tallyctl/progress.h"
#include "cmd/tallyctl/revision_arg.h"
#include "store/health/report.h"
#include "store/history/occurrences.h"

#include <errno.h>
#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#define PROGRESS_NS (NS_PER_S / 2)

/* Lowers *revision, where 0 means now, to the last revision that --until allows. */
int search_until(struct ctl *ctl, uint64_t *revision)
{
	struct client_call call = {.endpoint = CLIENT_ANY};
	struct revision_arg until, since = {0};
	const struct ctl_log_options *o = &ctl->options->log;

	if (!o->until)
		return CTL_DONE;
	int status = revision_arg_read(ctl, o->until, &until);
	if (status != CTL_DONE ||
	    (o->since && (status = revision_arg_read(ctl, o->since, &since)) != CTL_DONE))
		return status;
	if ((until.revision && until.revision < since.revision) ||
	    (until.end_ns && until.end_ns < since.time_ns))
		return ctl_misuse("--until %s is before --since %s: swap them", o->until, o->since);
	const struct rpc_request r = {.type = REQUEST_REVISION, .time_ns = (uint64_t)until.end_ns};
	const int error = ctl_call_quietly(ctl, &call, &r), node_error = call.response.error;
	/* A time before the history begins gives revision 1, which has no changes. */
	const bool early = !error && (node_error == -ENOENT || node_error == -ENODATA);
	status = (error || node_error) && !early ? ctl_report_failure(ctl, &call) : CTL_DONE;
	uint64_t last = early ? 1 : call.response.revision;

	last = until.revision ? MIN(until.revision, last) : last;
	*revision = *revision ? MIN(*revision, last) : last;
	client_call_done(&call);
	return status;
}

/* Once the search has become slow, prints the rows so far, and shows how far it has come. */
static void search_progress(struct search *s)
{
	const int64_t now_ns = clock_mono_ns();
	char line[100];

	if (s->progress_ns == 0)
		s->progress_ns = now_ns + PROGRESS_NS;
	if (now_ns < s->progress_ns || !s->table || !search_requested(s->ctl->options))
		return;
	s->progress_ns = now_ns + PROGRESS_NS;
	progress_break();
	table_end(s->table);
	*s->table = table_begin(NULL);
	fflush(stdout);
	/* JSON is one long line, which the progress would overwrite. */
	if (s->ctl->options->json && terminal_output())
		return;
	snprintf(line, sizeof(line),
		 "searching: %" PRIu64 " changes read, back to revision %" PRIu64, s->seen,
		 s->revision);
	progress_line(line);
}

/* --- the names, authors and messages --- */

/* Returns true if --exclude matches a component of `key` below the path. */
static bool search_excludes(const struct search *s, struct span key)
{
	const struct ctl_log_options *o = &s->ctl->options->log;
	char below[PROTOCOL_KEY_MAX + 1], *rest = NULL;

	if (!o->excludes[0] || key.size <= s->path.size || !tree_has(s->path, key))
		return false;
	snprintf(below, sizeof(below), "%.*s", (int)(key.size - s->path.size),
		 (const char *)key.data + s->path.size);
	for (char *name = below; (name = strtok_r(name, "/", &rest)); name = NULL)
		if (ctl_name_matches(o->excludes, name))
			return true;
	return false;
}

/* A longer text than any message or name might not fit into a request. */
static struct span search_hint(const char *text)
{
	return span_of_string(text && strlen(text) <= MVCC_MESSAGE_MAX ? text : "");
}

struct change_filter search_filter(const struct ctl_log_options *o)
{
	if (o->node) /* search_report must learn of this node's changes, whoever made them. */
		return (struct change_filter){.node = search_hint(o->node)};
	/* A uid is one of this machine, which the node may know under another number. */
	const bool is_uid = o->user && ctl_number_parse(o->user, &(uint64_t){0});
	return (struct change_filter){.message = search_hint(o->grep),
				      .user = search_hint(is_uid ? NULL : o->user)};
}

/* Counts a change, and returns true if it passes --user, --node and --grep. */
static bool search_admits(struct search *s, const struct name_change *c)
{
	const struct ctl_log_options *o = &s->ctl->options->log;
	const struct span message = changes_message(c);

	s->seen++;
	s->node_seen |= o->node && strcmp(c->author.node, o->node) == 0;
	s->revision = c->revision[NEW];
	search_progress(s);
	return (!o->user || changes_made_by(&c->author, o->user)) &&
	       (!o->node || strcmp(c->author.node, o->node) == 0) &&
	       (!o->grep ||
		(message.size > 0 && memmem(message.data, message.size, o->grep, strlen(o->grep))));
}

/* --- the content --- */

/* What -S has found in one version of a file. */
struct scan {
	int error; /* 0, -ENOENT if there was no file, or -ENODATA if its history was deleted. */
	uint64_t count;
	bool has_digest; /* True if the version was downloaded. */
	uint8_t digest[crypto_generichash_BYTES_MIN];
};

/* Reads one version of a file part by part, so that its size does not matter. */
static int search_download(struct search *s, struct span key, uint64_t revision, struct scan *out)
{
	struct rpc_request r = {
		.type = REQUEST_GET, .key = key, .rev = revision, .reads_part = true};
	const struct span text = span_of_string(s->ctl->options->log.search);
	struct writer window = {0};
	crypto_generichash_state hash;
	int status = CTL_DONE;

	*out = (struct scan){.has_digest = true};
	crypto_generichash_init(&hash, NULL, 0, sizeof(out->digest));
	for (bool more = true; more; search_progress(s)) {
		struct client_call call = {.endpoint = CLIENT_ANY};
		const int error = ctl_call_quietly(s->ctl, &call, &r);
		const struct kv *part = call.response.kvs;
		out->error = call.response.error == -EISDIR ? -ENOENT : call.response.error;
		if (error || (out->error && out->error != -ENOENT && out->error != -ENODATA))
			status = ctl_report_failure(s->ctl, &call);
		more = !error && call.response.kvs_count == 1 && part->value.size > 0;
		if (more) {
			crypto_generichash_update(&hash, part->value.data, part->value.size);
			writer_raw(&window, part->value.data, part->value.size);
			out->count += occurrences_in_window(&window, text);
			r.offset += part->value.size;
			more = r.offset < part->size;
		}
		client_call_done(&call);
	}
	crypto_generichash_final(&hash, out->digest, sizeof(out->digest));
	writer_free(&window);
	return status;
}

/* Gets the count in one version from the node, or else downloads it. */
static int search_scan(struct search *s, struct span key, uint64_t revision, struct scan *out)
{
	const struct kv *kv;
	const int status = prefetch_get(s->ctl, &s->counts, key, revision, &kv);

	if (status == CTL_DONE && !kv)
		return search_download(s, key, revision, out);
	if (kv)
		*out = (struct scan){.error = kv->mode ? 0 : -ENOENT, .count = kv->occurrences};
	search_progress(s);
	return status;
}

static void search_expect(struct search *s, struct span key, uint64_t revision)
{
	s->counts.text = span_of_string(s->ctl->options->log.search);
	if (s->counts.text.size <= PROTOCOL_KEY_MAX)
		prefetch_add(&s->counts, key, revision);
}

/* Returns true if -S must read one side of a change. */
static bool search_reads(const struct search *s, const struct name_change *c, int side)
{
	const char *text = s->ctl->options->log.search;

	return text && c->entry[side].size >= strlen(text) &&
	       c->aspects & (ASPECT_TYPE | ASPECT_CONTENT | ASPECT_ADDED | ASPECT_DELETED);
}

/* The new side always comes first, because the node stores the old one as a delta against it. */
void search_expect_change(struct search *s, const struct name_change *c)
{
	for (int side = NEW; side >= OLD; side--)
		if (search_reads(s, c, side))
			search_expect(s, c->entry[side].key, c->revision[side]);
}

void search_expect_revision(struct search *s, const struct log_event *e)
{
	if (!s->ctl->options->log.search)
		return;
	search_expect(s, e->to.size > 0 ? e->to : e->key, e->revision);
	search_expect(s, e->to.size > 0 ? e->to : e->key, e->revision - 1);
}

/* The result of -S for one change. */
struct finding {
	struct scan sides[SIDES];
	bool matches;
};

/* Sets f->matches from the two counts, unless the history of one side was deleted. */
static void search_judge(struct search *s, struct finding *f)
{
	if (f->sides[OLD].error == -ENODATA || f->sides[NEW].error == -ENODATA)
		s->unreadable++;
	else
		f->matches = f->sides[OLD].count != f->sides[NEW].count;
}

/* Counts the text of -S before and after a change, and judges the result. */
static int search_change(struct search *s, const struct name_change *c, struct finding *f)
{
	int status = CTL_DONE;

	for (int side = NEW; side >= OLD && status == CTL_DONE; side--)
		if (search_reads(s, c, side))
			status = search_scan(s, c->entry[side].key, c->revision[side],
					     &f->sides[side]);
	search_judge(s, f);
	return status;
}

/* Gets the digest of one side, which only the search for renames needs. */
static int search_digest(struct search *s, const struct name_change *c, int side, struct scan *scan)
{
	return scan->has_digest ? CTL_DONE
				: search_download(s, c->entry[side].key, c->revision[side], scan);
}

/* Cancels each pair of a deleted and an added file that have the same count, and are alike. */
static int search_cancel_renames(struct search *s, const struct name_change *c, struct finding *f,
				 uint32_t count, enum likeness wanted)
{
	int status = CTL_DONE;

	for (uint32_t i = 0; i < count; i++) {
		unsigned compared = 0;
		for (uint32_t j = 0; j < count && f[i].matches && c[i].aspects & ASPECT_ADDED;
		     j++) {
			struct scan *old = &f[j].sides[OLD], *new = &f[i].sides[NEW];
			enum likeness likeness = LIKENESS_NONE;
			if (!f[j].matches || !(c[j].aspects & ASPECT_DELETED) ||
			    old->count != new->count)
				continue;
			if ((status = search_digest(s, &c[j], OLD, old)) != CTL_DONE ||
			    (status = search_digest(s, &c[i], NEW, new)) != CTL_DONE)
				return status;
			if (memcmp(old->digest, new->digest, sizeof(old->digest)) == 0)
				likeness = LIKENESS_SAME;
			else if (wanted == LIKENESS_SIMILAR && compared++ < RENAME_CANDIDATES_MAX)
				status = rename_compare(s->ctl, &c[j], &c[i], &likeness);
			if (status != CTL_DONE)
				return status;
			if (likeness >= wanted)
				f[i].matches = f[j].matches = false;
		}
		search_progress(s);
	}
	return CTL_DONE;
}

/* Keeps only those `changes` of one edit that pass the filters, and updates *count. */
int search_save(struct search *s, struct name_change *changes, uint32_t *count)
{
	uint32_t admitted = 0;
	int status = CTL_DONE;

	for (uint32_t i = 0; i < *count; i++)
		if (search_admits(s, &changes[i]) && !search_excludes(s, changes[i].key) &&
		    !tree_is_owners_record(changes[i].key))
			changes[admitted++] = changes[i];
	*count = admitted;
	if (!s->ctl->options->log.search || admitted == 0)
		return CTL_DONE;
	struct finding *findings = xcalloc(admitted, sizeof(*findings));
	for (uint32_t i = 0; i < admitted && status == CTL_DONE; i++)
		status = search_change(s, &changes[i], &findings[i]);
	if (status == CTL_DONE)
		status = search_cancel_renames(s, changes, findings, admitted, LIKENESS_SAME);
	if (status == CTL_DONE)
		status = search_cancel_renames(s, changes, findings, admitted, LIKENESS_SIMILAR);
	*count = 0;
	for (uint32_t i = 0; i < admitted; i++)
		if (findings[i].matches)
			changes[(*count)++] = changes[i];
	free(findings);
	return status;
}

int search_revision(struct search *s, const struct name_change *c, struct span to, bool *matches)
{
	const struct span key = to.size > 0 ? to : c->key;
	struct finding f = {0};

	*matches = search_admits(s, c) && !(search_excludes(s, c->key) && search_excludes(s, key));
	if (!*matches || !s->ctl->options->log.search)
		return CTL_DONE;
	int status = search_scan(s, key, c->revision[NEW], &f.sides[NEW]);
	if (status == CTL_DONE)
		status = search_scan(s, key, c->revision[NEW] - 1, &f.sides[OLD]);
	/* A rename changes nothing, unless it replaces another file. */
	if (to.size > 0 && f.sides[OLD].error == -ENOENT)
		f.sides[NEW] = f.sides[OLD];
	search_judge(s, &f);
	*matches = status == CTL_DONE && f.matches;
	return status;
}

/* An empty log must not look as if a machine with a mistyped name had changed nothing. */
void search_check_node(struct ctl *ctl)
{
	const char *node = ctl->options->log.node;
	char names[(STORE_MEMBERS_MAX + 1) * (STORE_NAME_MAX + 1)] = "", *end = names;
	struct overview v;

	if (!node || ctl->options->json || !ctl_overview(ctl, &v))
		return;
	for (unsigned i = 0; i < v.count; i++) {
		if (strcmp(v.members[i].who.name, node) == 0)
			return;
		end = stpcpy(stpcpy(end, " "), v.members[i].who.name);
	}
	ctl_message("warning: --node %s matches no member; the names are%s", node, names);
}

void search_report(const struct search *s)
{
	if (!s->node_seen && !s->ctl->options->log.follow)
		search_check_node(s->ctl);
	if (s->unreadable == 0)
		return;
	fflush(stdout);
	ctl_message("%" PRIu64 " change%s could not be searched, because %s history was deleted",
		    s->unreadable, s->unreadable > 1 ? "s" : "",
		    s->unreadable > 1 ? "their" : "its");
}
