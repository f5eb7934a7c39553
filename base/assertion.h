/* assertion.h: checks of our own invariants, which no compiler flag turns off.
 *
 * A node whose invariant is broken must not write, vote or answer again. So a failed assertion logs
 * one line and aborts, and the other members continue. The line has the node's name, the source
 * location, the Raft term, and the index of the entry most recently passed to apply.
 *
 * Never assert on input from a user, a peer, the kernel or a disk: return an error for it. A
 * condition must have no side effects. assert(3) is not used, because NDEBUG removes it, and its
 * message does not reach the log of a daemon in the background. */
#ifndef TALLY_BASE_ASSERTION_H
#define TALLY_BASE_ASSERTION_H

#include <stdint.h>

#define ASSERT(condition)                                                                          \
	(__builtin_expect(!(condition), 0) ? assertion_failed(__FILE__, __LINE__, #condition)      \
					   : (void)0)

_Noreturn void assertion_failed(const char *file, int line, const char *condition)
	__attribute__((cold));

/* Logs `reason` and aborts. Use it instead of ASSERT when the cause is not a bug, but a system
 * failure that no caller could handle safely. */
_Noreturn void abort_because(const char *reason) __attribute__((cold));

/* These functions set what a failed assertion reports for the whole process. Both values start at
 * 0. Any thread may call them. */
void assertion_note_term(uint64_t term);
void assertion_note_index(uint64_t index);

#endif
