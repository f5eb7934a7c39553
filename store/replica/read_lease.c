/* read_lease.c: renews this node's read lease, and checks it against the clock. While the lease
 * lasts, reads are linearizable without asking the leader. Only a burst of reads requests one. */
#include "store/replica/read_lease.h"

#include "base/assertion.h"
#include "base/clock.h"

#include <sys/param.h>

#define LEASE_NS (RAFT_LEASE_MS * NS_PER_MS)
#define RENEW_NS (LEASE_NS / 5)
/* Every write must wait for each node that holds a read lease. That is wasted if the node's grants
 * arrive so late that they have already expired. So after this many such grants in a row, the node
 * renews only every LATE_RENEW_NS. */
#define LATE_MAX 3
#define LATE_RENEW_NS INT64_C(10000000000)
/* A lease slows the writes of other nodes down. So each of them adds WRITE_NS to a leaky bucket,
 * and the node takes no lease while that is more than half full: above ten writes a second. */
#define WRITE_NS INT64_C(100000000)
#define BUCKET_NS (20 * WRITE_NS)

void read_lease_note_remote_write(struct read_lease *l, int64_t now_ns)
{
	l->drained_ns = MIN(MAX(l->drained_ns, now_ns) + WRITE_NS, now_ns + BUCKET_NS);
}

/* Requests a lease if a burst wants one. It counts from `boot_ns`, a time of CLOCK_BOOTTIME. */
void read_lease_renew(struct read_lease *l, struct raft *raft, int64_t now_ns, int64_t boot_ns)
{
	if (now_ns >= l->due_ns)
		l->due_ns = 0;
	bool early = l->due_ns != 0; /* The next renewal is not due yet. */
	/* Take no lease if grants keep arriving expired, or other nodes write often. Forget the
	 * wish for one too, because its burst may be over before that changes. */
	if ((early && l->late >= LATE_MAX) || l->drained_ns - now_ns > BUCKET_NS / 2) {
		atomic_store(&l->wanted_ns, 0);
		return;
	}
	int64_t wanted_ns = atomic_load(&l->wanted_ns);
	if (wanted_ns == 0 || (early && wanted_ns <= l->asked_ns))
		return;
	atomic_store(&l->wanted_ns, 0);
	l->asked_ns = boot_ns;
	l->due_ns = now_ns + RENEW_NS;
	raft_lease_ask(raft, (uint64_t)(boot_ns + LEASE_NS));
}

/* Schedules the next renewal from the time of the grant. Members whose leases were granted in one
 * round of messages then share the next round too. */
static void read_lease_granted(struct read_lease *l)
{
	/* The leader has ignored any request that reached it while this one was pending. */
	l->asked_ns = atomic_load(&l->end_ns) - LEASE_NS;
	l->late = clock_boot_ns() >= atomic_load(&l->end_ns) ? l->late + 1 : 0;
	l->due_ns = clock_mono_ns() + (l->late < LATE_MAX ? RENEW_NS : LATE_RENEW_NS);
}

/* The lease's log index is stored before its end time. So a reader that sees the new end time also
 * sees the new index. */
void read_lease_publish(struct read_lease *l, struct raft_lease lease)
{
	ASSERT(lease.stamp >= (uint64_t)atomic_load(&l->end_ns));
	atomic_store(&l->index, lease.index);
	if (atomic_exchange(&l->end_ns, (int64_t)lease.stamp) != (int64_t)lease.stamp)
		read_lease_granted(l);
}

bool read_lease_is_valid(const struct read_lease *l, uint64_t *index)
{
	if (clock_boot_ns() >= atomic_load(&l->end_ns))
		return false;
	*index = atomic_load(&l->index);
	return true;
}

/* Asks for a lease for the burst that began at `burst_ns`. Returns true, with the index that must
 * be applied first, if a lease that was requested after that time is valid. */
bool read_lease_serves(struct read_lease *l, int64_t burst_ns, uint64_t *index)
{
	/* A race can lose this store. The next read of the burst then repeats it. */
	if (burst_ns > atomic_load(&l->wanted_ns))
		atomic_store(&l->wanted_ns, burst_ns);
	return burst_ns != 0 && atomic_load(&l->end_ns) - LEASE_NS > burst_ns &&
	       read_lease_is_valid(l, index);
}
