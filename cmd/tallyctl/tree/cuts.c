/* Asks a node for the cuts below a path, which are ranges of deleted history, and explains them. */
#include "cmd/tallyctl/tree/cuts.h"

#include "store/mvcc/cut.h"

#include <inttypes.h>
#include <stdio.h>

#define NOTES_MAX 10u

struct span cuts_of_status(const struct response *status)
{
	return status->kvs_count > 0 ? status->kvs[0].value : (struct span){0};
}

/* Returns false if no node has answered. */
static bool cuts_fetch(struct ctl *ctl, struct client_call *call, struct span path)
{
	const struct rpc_request r = {.type = REQUEST_STATUS, .detail = STATUS_CUTS, .key = path};

	return ctl_call_quietly(ctl, call, &r) == 0;
}

int cuts_read(struct ctl *ctl, struct span path, struct writer *out)
{
	struct client_call call = {.endpoint = CLIENT_ANY};
	const int status = cuts_fetch(ctl, &call, path) ? CTL_DONE : ctl_report_failure(ctl, &call);
	const struct span cuts = cuts_of_status(&call.response);

	writer_raw(out, cuts.data, cuts.size);
	client_call_done(&call);
	return status;
}

bool cuts_all_end_by(struct ctl *ctl, struct span path, uint64_t revision)
{
	struct client_call call = {.endpoint = CLIENT_ANY};
	const bool ended = cuts_fetch(ctl, &call, path) &&
			   cuts_until(cuts_of_status(&call.response)) <= revision;

	client_call_done(&call);
	return ended;
}

/* Returns the revision from which the history below `path` is complete, or 0 if no cut is known. */
uint64_t cuts_end_below(struct ctl *ctl, struct span path)
{
	struct client_call call = {.endpoint = CLIENT_ANY};
	cuts_fetch(ctl, &call, path);
	const uint64_t end = cuts_until(cuts_of_status(&call.response));

	client_call_done(&call);
	return end;
}

void cuts_note(struct ctl *ctl, struct span path)
{
	struct client_call call = {.endpoint = CLIENT_ANY};
	cuts_fetch(ctl, &call, path);
	const struct span cuts = cuts_of_status(&call.response);
	struct reader r = reader_over(cuts.data, cuts.size);
	char names[CUT_TEXT_BYTES];
	unsigned count = 0;

	fflush(stdout);
	for (struct cut c; cut_next(&r, &c);) {
		if (c.from >= c.until || count++ >= NOTES_MAX)
			continue;
		cut_describe(&c, names);
		ctl_message("the history of %s begins at revision %" PRIu64 ": older versions %s",
			    names, c.until,
			    c.reason == CUT_ERASE ? "were erased on request"
						  : "took too much space, and were deleted");
	}
	if (count > NOTES_MAX)
		ctl_message("%u more paths have lost history: run tallyctl log on a subdirectory",
			    count - NOTES_MAX);
	client_call_done(&call);
}
