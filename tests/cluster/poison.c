/* A library for LD_PRELOAD that plants a bug in apply, which calls memrchr(3) to find the parent of
 * a key. For the key "poison", the process crashes as POISON says: abort, stack or trap.
 * With GOOD_RENAMES=n, the process is killed when it calls rename(2) after n such calls. */
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>

static int overflow_stack(unsigned depth)
{
	volatile char frame[512] = {0};

	frame[1] = depth ? (char)overflow_stack(depth - 1) : 0;
	return frame[1];
}

static void crash_if_applying(const char *how)
{
	char thread[16] = "";

	prctl(PR_GET_NAME, thread);
	if (!how || (strcmp(thread, "apply") != 0 && strcmp(thread, "tallyctl") != 0))
		return;
	if (strcmp(how, "stack") == 0)
		overflow_stack(1u << 20);
	if (strcmp(how, "trap") == 0)
		__builtin_trap();
	abort();
}

void *memrchr(const void *bytes, int wanted, size_t size)
{
	if (size == strlen("poison") && memcmp(bytes, "poison", size) == 0)
		crash_if_applying(getenv("POISON"));
	while (size-- > 0)
		if (((const char *)bytes)[size] == (char)wanted)
			return (char *)bytes + size;
	return NULL;
}

int rename(const char *from, const char *to)
{
	static long count;
	const char *good = getenv("GOOD_RENAMES");

	if (good && count++ == strtol(good, NULL, 10))
		raise(SIGKILL);
	return renameat(AT_FDCWD, from, AT_FDCWD, to);
}
