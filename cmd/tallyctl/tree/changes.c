/* Fetches pages of changes, and formats their revision, time, node and user. If root made a change,
 * `login_uid` is the user who ran sudo or su. Otherwise it is 0. */
#include "cmd/tallyctl/tree/changes.h"

#include "base/alloc.h"
#include "base/timestamp.h"
#include "cmd/tallyctl/tree/ids.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

/* Decodes the response into c->all, and records where the next page starts. */
static int changes_decode(struct ctl *ctl, struct changes *c)
{
	const struct response *page = &c->call.response;

	c->all = xcalloc((size_t)page->kvs_count + 1, sizeof(*c->all));
	for (uint32_t i = 0; i < page->kvs_count; i++) {
		const struct kv *kv = &page->kvs[i];
		struct name_change *change = &c->all[c->count];
		if (change_decode(kv->value, change) != 0 || kv->message.size > MVCC_MESSAGE_MAX)
			return ctl_refuse("the node sent a malformed list of changes");
		if (change->author.own_save)
			change->message = kv->message;
		int status =
			change->author.uid || change->author.login_uid ? ids_fetch(ctl) : CTL_DONE;
		for (int side = OLD; side < SIDES && status == CTL_DONE; side++)
			status = ids_localize(ctl, &change->entry[side]);
		if (status != CTL_DONE)
			return status;
		c->count += c->lists_first_kept || !change_is_first_kept(change);
	}
	c->more = page->flags & PROTOCOL_MORE;
	c->revision = page->revision;
	c->query.sub = (uint32_t)page->next_sub; /* The next page starts here in `revision`. */
	return CTL_DONE;
}

/* Replaces c->all by the first or next page of changes. c->more tells whether another follows. */
int changes_fetch(struct ctl *ctl, struct changes *c)
{
	changes_done(c);
	int error = ctl_call_quietly(ctl, &c->call,
				     &(struct rpc_request){.type = REQUEST_SAVES,
							   .key = c->path,
							   .rev = c->revision,
							   .limit = c->limit,
							   .query = c->query});
	return error || c->call.response.error ? ctl_report_failure(ctl, &c->call)
					       : changes_decode(ctl, c);
}

void changes_done(struct changes *c)
{
	client_call_done(&c->call);
	free(c->all);
	c->call = (struct client_call){.endpoint = CLIENT_ANY};
	c->all = NULL;
	c->count = 0;
	c->more = false;
}

void changes_note_start(struct ctl *ctl)
{
	struct client_call call = {.endpoint = CLIENT_ANY};
	char date[TIMESTAMP_BYTES] = "";
	uint64_t oldest = 0;

	if (ctl_call_quietly(ctl, &call, &(struct rpc_request){.type = REQUEST_STATUS}) == 0)
		oldest = ctl_status_number(call.response.text, "compact_revision");
	client_call_done(&call);
	if (oldest <= 1)
		return;
	const struct rpc_request first = {
		.type = REQUEST_LOG, .rev = oldest + 1, .limit = 1, .omits_query = true};
	call = (struct client_call){.endpoint = CLIENT_ANY};
	if (ctl_call_quietly(ctl, &call, &first) == 0 && call.response.kvs_count > 0)
		terminal_format_time(call.response.kvs[0].mtime_ns, date);
	client_call_done(&call);
	fflush(stdout);
	ctl_message("the history begins after revision %" PRIu64 "%s%s: older changes are not kept",
		    oldest, date[0] ? ", at " : "", date);
}

/* Looks a missing user name up on this machine. A daemon records only the uid if it has not cached
 * the name yet. */
static void changes_complete_name(uint32_t uid, char name[USERS_NAME_BYTES])
{
	static uint32_t last_uid = AUTHOR_NOBODY;
	static char last_name[USERS_NAME_BYTES];

	if (name[0] || uid == AUTHOR_NOBODY)
		return;
	if (last_uid != uid)
		users_look_up(last_uid = uid, last_name);
	memcpy(name, last_name, USERS_NAME_BYTES);
}

struct author changes_with_names(const struct author *a)
{
	struct author whole = *a;

	whole.uid = uid_to_local(a->uid);
	whole.login_uid = uid_to_local(a->login_uid);
	changes_complete_name(whole.uid, whole.user);
	if (whole.login_uid != 0)
		changes_complete_name(whole.login_uid, whole.login);
	return whole;
}

bool changes_made_by(const struct author *author, const char *user)
{
	const struct author a = changes_with_names(author);
	uint64_t uid;

	if (ctl_number_parse(user, &uid))
		return a.uid == uid || (a.login_uid != 0 && a.login_uid == uid);
	return strcmp(a.user, user) == 0 || strcmp(a.login, user) == 0;
}

bool changes_edits_content(const struct name_change *c)
{
	return c->aspects & ASPECT_CONTENT && S_ISREG(c->entry[OLD].mode) &&
	       S_ISREG(c->entry[NEW].mode);
}

/* Returns a change's message. The rollback of `publish --confirm` stores only a flag instead. */
struct span changes_message(const struct name_change *c)
{
	if (!c->author.undoes_unconfirmed)
		return c->message;
	return span_of_string(
		c->author.uid == AUTHOR_NOBODY
			? "rolled back: publish --confirm expired, not confirmed in time"
			: "rolled back: publish --confirm was cancelled");
}

bool changes_describe_last(struct ctl *ctl, struct span key, uint64_t revision,
			   char out[CHANGES_DESCRIPTION_BYTES])
{
	struct changes log = {
		.path = key, .query.question = ASK_LOG, .revision = revision, .limit = 1};

	while (changes_fetch(ctl, &log) == CTL_DONE && log.count == 0 && log.more)
		continue;
	const bool is_known = log.count > 0;
	snprintf(out, CHANGES_DESCRIPTION_BYTES, "a change in the cluster");
	if (is_known) {
		const struct author a = changes_with_names(&log.all->author);
		const struct span message = changes_message(log.all);
		const char *user = a.login_uid != 0 && a.login[0] ? a.login : a.user;
		const uint64_t found = log.all->revision[NEW];
		snprintf(out, CHANGES_DESCRIPTION_BYTES,
			 "revision %" PRIu64 "%s%s%s%s%s%.*s%s; see tallyctl show %" PRIu64, found,
			 user[0] ? " by " : "", user, a.node[0] ? " on " : "", a.node,
			 message.size ? ", \"" : "", (int)message.size,
			 message.size ? (const char *)message.data : "", message.size ? "\"" : "",
			 found);
	}
	changes_done(&log);
	return is_known;
}

/* Adds a cell with the name of a node or user, or "-" if it is unknown. */
static void changes_name_cell(struct table *t, const char *name)
{
	table_name(t, COLOUR_NONE, name[0] ? span_of_string(name) : (struct span){"-", 1});
}

void changes_cells(struct table *t, uint64_t revision, int64_t time_ns, const struct author *author)
{
	const struct author a = changes_with_names(author);
	char time[TIMESTAMP_BYTES];

	terminal_format_time(time_ns, time);
	table_cell(t, COLOUR_YELLOW, "%" PRIu64, revision);
	table_cell(t, COLOUR_NONE, "%s", time_ns ? time : "-");
	changes_name_cell(t, a.node);
	if (a.login_uid != 0 && a.login[0])
		table_cell(t, COLOUR_NONE, "%s (as root)", a.login);
	else if (a.login_uid != 0)
		table_cell(t, COLOUR_NONE, "%" PRIu32 " (as root)", a.login_uid);
	else if (a.user[0] || a.uid == AUTHOR_NOBODY)
		changes_name_cell(t, a.user);
	else
		table_cell(t, COLOUR_NONE, "%" PRIu32, a.uid);
}

json_t *changes_json(uint64_t revision, int64_t time_ns, const struct author *author)
{
	const struct author a = changes_with_names(author);
	json_t *o = json_pack("{s:o}", "revision", ctl_json_u64(revision));

	json_object_set_new(o, "time", time_ns ? ctl_json_time(time_ns) : json_null());
	json_object_set_new(o, "node", ctl_json_string_or_null(a.node));
	json_object_set_new(o, "user", ctl_json_string_or_null(a.user));
	json_object_set_new(o, "uid", a.uid != AUTHOR_NOBODY ? json_integer(a.uid) : json_null());
	if (a.login_uid != 0) {
		json_object_set_new(o, "login", ctl_json_string_or_null(a.login));
		json_object_set_new(o, "login_uid", json_integer(a.login_uid));
	}
	return o;
}
