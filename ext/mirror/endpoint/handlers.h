/* handlers.h: the requests about mirrors, their keys, and the registry. */
#ifndef TALLY_EXT_MIRROR_ENDPOINT_HANDLERS_H
#define TALLY_EXT_MIRROR_ENDPOINT_HANDLERS_H

#include "store/endpoint/handler.h"

handler_read_fn handler_mirror_reset, handler_fleet, handler_registry;
handler_command_fn handler_label_command, handler_register_command;
handler_done_fn handler_label_done, handler_fleet_relayed;

struct mirror_secret;
/* Answers with a join token for a mirror that has the secret `mirror`. */
typedef void handler_token_fn(struct store *s, const struct rpc_request *r,
			      const struct mirror_secret *mirror, struct answer *out);
/* Answers with a mirror's key or, if the request has a TTL, lets `answer_token` answer. */
void handler_mirror_key(struct store *s, const struct rpc_request *r,
			handler_token_fn *answer_token, struct answer *out);

#endif
