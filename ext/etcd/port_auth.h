/* port_auth.h: the requests of `tallyctl etcd-auth`. */
#ifndef TALLY_EXT_ETCD_PORT_AUTH_H
#define TALLY_EXT_ETCD_PORT_AUTH_H

#include "store/endpoint/handler.h"

handler_read_fn handler_port_auth;
handler_command_fn handler_port_auth_command;
handler_done_fn handler_port_auth_done;

#endif
