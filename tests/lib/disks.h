/* disks.h: small disks for the data directories of nodes, which a test can fill.
 *
 * They are tmpfs by default. TEST_DISK_FS=ext4, xfs or btrfs puts them on loop devices instead.
 * cluster_teardown unmounts them. */
#ifndef TALLY_TESTS_LIB_DISKS_H
#define TALLY_TESTS_LIB_DISKS_H

#include <stdbool.h>

/* Mounts an empty disk with `megabytes` of free space on the directory `data`. */
void disk_mount(const char *data, int megabytes);
/* Enlarges that disk to at least `megabytes`. */
void disk_grow(const char *data, int megabytes);
/* Takes all free space of that disk, with the file `data`/ballast. */
void disk_fill(const char *data);
/* Returns whether TEST_DISK_FS is `type`. */
bool disk_is(const char *type);
/* Skips the test unless TEST_DISK_FS is `type`. */
void disk_require(const char *type);

struct cluster;
/* A sync with this delay outlasts any test. */
#define DISK_HANGS_MS 600000
/* Lets disk_delay_syncs work, on any kind of disk. Call it before the nodes start. */
void disks_allow_delays(struct cluster *c);
/* Makes each sync of a node take `ms` longer, including a sync that is already waiting. */
void disk_delay_syncs(const struct cluster *c, int node, int ms);

#endif
