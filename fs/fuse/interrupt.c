/* interrupt.c: reads a thread's signal masks from /proc. */
#include "fs/fuse/interrupt.h"

#include <inttypes.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>

static uint64_t signal_bit(int sig)
{
	return UINT64_C(1) << (sig - 1);
}

enum interrupt interrupt_of(pid_t tid)
{
	char name[64], line[128];
	uint64_t thread = 0, shared = 0, blocked = 0, ignored = 0, caught = 0;

	if (tid <= 0)
		return INTERRUPT_FATAL;
	snprintf(name, sizeof(name), "/proc/%d/status", (int)tid);
	FILE *f = fopen(name, "re");
	if (!f)
		return INTERRUPT_FATAL;
	while (fgets(line, sizeof(line), f))
		if (sscanf(line, "SigPnd: %" SCNx64, &thread) == 1 ||
		    sscanf(line, "ShdPnd: %" SCNx64, &shared) == 1 ||
		    sscanf(line, "SigBlk: %" SCNx64, &blocked) == 1 ||
		    sscanf(line, "SigIgn: %" SCNx64, &ignored) == 1 ||
		    sscanf(line, "SigCgt: %" SCNx64, &caught) == 1)
			continue;
	fclose(f);
	uint64_t ignored_by_default = signal_bit(SIGCHLD) | signal_bit(SIGCONT) |
				      signal_bit(SIGURG) | signal_bit(SIGWINCH);
	uint64_t waiting =
		(thread | shared) & ~blocked & ~ignored & ~(ignored_by_default & ~caught);
	uint64_t stops = signal_bit(SIGSTOP) | signal_bit(SIGTSTP) | signal_bit(SIGTTIN) |
			 signal_bit(SIGTTOU);
	if (waiting & ~caught & ~stops)
		return INTERRUPT_FATAL;
	if (waiting & caught)
		return INTERRUPT_CAUGHT;
	return waiting ? INTERRUPT_STOP : INTERRUPT_IGNORED;
}
