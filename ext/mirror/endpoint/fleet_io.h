/* fleet_io.h: the tables of mirrors (ext/mirror/fleet), as the client API and the metrics use
 * them. Any thread may call these functions. */
#ifndef TALLY_EXT_MIRROR_ENDPOINT_FLEET_IO_H
#define TALLY_EXT_MIRROR_ENDPOINT_FLEET_IO_H

#include "ext/mirror/fleet/fleet.h"
#include "store/store.h"

/* Returns the table of the mirrors downstream of this node. It is valid until store_close. */
struct fleet *store_fleet(struct store *s);
/* Returns a borrowed eventfd, which is readable when DATA/watchers must be read again, or -1. */
int store_copy_reports_fd(struct store *s);
/* Stores this machine's copies. `began_ns` is the monotonic time before they were read. */
void store_set_copy_reports(struct store *s, const struct copy_reports *own, int64_t began_ns);
/* Counts the mirrors in this node's table. */
struct fleet_counts store_fleet_counts(struct store *s);
/* Appends the encoded page of this node's table that begins at `cursor`. */
void store_fleet_page(struct store *s, uint32_t cursor, struct writer *out);
/* Fetches a page of another member's table into op->result.reply. The operation ends within
 * RELAY_TIMEOUT_NS, and store_cancel does not shorten that. It must end before store_stop. */
void store_fleet_ask(struct store *s, uint64_t member, uint32_t cursor, struct store_op *op);

#endif
