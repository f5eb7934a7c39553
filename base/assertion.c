/* Reports a failed assertion, and aborts. */
#include "base/assertion.h"

#include "base/log.h"

#include <inttypes.h>
#include <stdatomic.h>
#include <stdlib.h>

static _Atomic uint64_t noted_term, noted_index;

void assertion_failed(const char *file, int line, const char *condition)
{
	log_error("Assertion failed at %s:%d, in term %" PRIu64 " at index %" PRIu64
		  ": %s; this is a bug in tallyfs",
		  file, line, noted_term, noted_index, condition);
	abort();
}

void abort_because(const char *reason)
{
	log_error("Aborting in term %" PRIu64 " at index %" PRIu64 ": %s", noted_term, noted_index,
		  reason);
	abort();
}

void assertion_note_term(uint64_t term)
{
	atomic_store_explicit(&noted_term, term, memory_order_relaxed);
}

void assertion_note_index(uint64_t index)
{
	atomic_store_explicit(&noted_index, index, memory_order_relaxed);
}
