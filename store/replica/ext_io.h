/* ext_io.h: what a running node offers to ext/, besides store/store.h. */
#ifndef TALLY_STORE_REPLICA_EXT_IO_H
#define TALLY_STORE_REPLICA_EXT_IO_H

#include "store/ext.h"

/* The store_op.kind of the operations that ext/ completes. inflight.c defines most other kinds. */
#define OP_EXT 4

/* Returns the result of ext_node_new. */
struct ext_node *store_ext(struct store *s);
/* Returns the result of ext_tables_new, or NULL on a mirror. */
struct ext_tables *store_ext_tables(struct store *s);
/* Makes the loop call ext_node_run. */
void store_wake(struct store *s);
bool store_has_network(struct store *s);
/* Sends a PEER_FLEET frame. Only the loop thread may call this. */
void store_send_ext(struct store *s, uint64_t to, struct span payload);
/* Sends an extra status report, and copies it to *out. Only the loop thread may call this. */
void store_send_report(struct store *s, struct member_report *out);

#endif
