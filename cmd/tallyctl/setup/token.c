/* tallyctl token: prints the command with which another machine joins. */
#include "cmd/tallyctl/mirror/mirror.h"
#include "cmd/tallyctl/setup/setup.h"
#include "store/serve/join/token.h"

#include <stdio.h>

int setup_print_token(struct ctl *ctl, uint64_t ttl_s)
{
	struct client_call call = {.endpoint = CLIENT_ANY};
	const struct rpc_request r = {.type = REQUEST_TOKEN, .limit = ttl_s};
	const char *label = ctl->options->mirror;
	int status = label ? mirror_issue(ctl, label, ttl_s, &call) : ctl_call(ctl, &call, &r);
	struct span text = call.response.text;

	if (status == CTL_DONE && ctl->options->json)
		ctl_json_print_line(json_pack("{s:o, s:o}", "token", ctl_json_string(text),
					      "expires", ctl_json_u64(call.response.count)));
	else if (status == CTL_DONE)
		printf("tallyctl join %.*s\n", (int)text.size, (const char *)text.data);
	client_call_done(&call);
	return status;
}

int ctl_token(struct ctl *ctl)
{
	uint64_t ttl_s = ctl->options->ttl_s ? ctl->options->ttl_s : TOKEN_TTL_S_DEFAULT;

	if (ctl->options->only_count > 0 && !ctl->options->mirror) {
		ctl_message("--only needs --mirror LABEL: a member has all files");
		return CTL_USAGE;
	}
	if (ttl_s <= TOKEN_TTL_S_MAX)
		return setup_print_token(ctl, ttl_s);
	ctl_message("--ttl: a token lasts at most %ud", TOKEN_TTL_S_MAX / 86400);
	return CTL_USAGE;
}
