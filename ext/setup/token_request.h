/* token_request.h: the requests for join tokens. */
#ifndef TALLY_EXT_SETUP_TOKEN_REQUEST_H
#define TALLY_EXT_SETUP_TOKEN_REQUEST_H

#include "ext/mirror/endpoint/handlers.h"

handler_read_fn handler_member_token;
/* Answers MIRROR_KEY, which asks for a mirror's token if it has a TTL, and else for its key. */
handler_read_fn handler_mirror_token;

#endif
