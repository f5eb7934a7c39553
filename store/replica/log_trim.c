/* log_trim.c: computes the index up to which the log is trimmed. */
#include "store/replica/log_trim.h"

#include <sys/param.h>

/* Entries can go if all members have them (`everywhere`), or if they are too old to keep for absent
 * ones. Those after `held`, which a lagging member needs, stay unless the log is too large. Those
 * after `durable`, which the store has not committed to disk, always stay. */
uint64_t trim_point(const struct trim_facts *f)
{
	if (f->erasure_is_due)
		return f->durable;
	uint64_t kept = f->last > TRIM_KEEP_ENTRIES ? f->last - TRIM_KEEP_ENTRIES : 0;
	uint64_t point = MAX(f->everywhere, MAX(kept, f->recent));
	if (f->bytes <= MIN(f->store_bytes + TRIM_HELD_BYTES, TRIM_HELD_BYTES_MAX) && !f->cramped)
		point = MIN(point, f->held);
	return MIN(point, f->durable);
}
