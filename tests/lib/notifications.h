/* notifications.h: starts daemons whose notifications never reach the kernel. A test can then show
 * that a promise does not depend on them. */
#ifndef TALLY_TESTS_LIB_NOTIFICATIONS_H
#define TALLY_TESTS_LIB_NOTIFICATIONS_H

#include "tests/lib/cluster.h"

/* Like cluster_up, but the daemons never invalidate the kernel's names, attributes or pages. */
struct cluster *cluster_up_without_notifications(int count, const char *options);
/* Like cluster_up, but a test can stall invalidations (tests/cluster/stalled_invalidation.c). */
struct cluster *cluster_up_with_gate(int count, const char *options);
/* Like cluster_up, but a test can delay a reply to a LOOKUP (tests/cluster/late_entry.c). */
struct cluster *cluster_up_with_late_entry(int count, const char *options);
/* Like cluster_up, but each inode keeps its first attributes (tests/cluster/discarded_attr.c). */
struct cluster *cluster_up_with_discarded_attr(int count, const char *options);

#endif
