/* trace.c: keeps the lines of one order in memory. */
#include "tests/kernel/trace.h"

#include "base/codec.h"
#include "base/crc32c.h"
#include "tests/kernel/tasks.h"

#include <inttypes.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static struct writer lines;
static uint64_t traced_seed;
static uint32_t checksum;
static int64_t cleared_ns;

static void aborted(int number)
{
	violation("%s", strsignal(number));
}

void trace_setup(uint64_t seed)
{
	traced_seed = seed;
	signal(SIGABRT, aborted);
	signal(SIGSEGV, aborted);
	trace("seed %" PRIu64, seed);
}

void trace_clear(void)
{
	if (getenv("TRACE"))
		fwrite(lines.data, 1, lines.size, stdout);
	checksum = crc32c(checksum, lines.data, lines.size);
	lines.size = 0;
	cleared_ns = now_ns;
}

void trace(const char *format, ...)
{
	char text[256];
	va_list arguments;
	int size = snprintf(text, sizeof(text), "# %8" PRId64 " ", (now_ns - cleared_ns) / US);

	va_start(arguments, format);
	vsnprintf(text + size, sizeof(text) - size, format, arguments);
	va_end(arguments);
	writer_raw(&lines, text, strlen(text));
	writer_u8(&lines, '\n');
}

uint32_t trace_checksum(void)
{
	return checksum;
}

void violation(const char *format, ...)
{
	va_list arguments;

	fwrite(lines.data, 1, lines.size, stdout);
	printf("VIOLATION with SEED=%" PRIu64 ": ", traced_seed);
	va_start(arguments, format);
	vprintf(format, arguments);
	va_end(arguments);
	putchar('\n');
	fflush(stdout);
	_exit(1);
}

const char *result_name(int result)
{
	return result < 0 ? strerrorname_np(-result) : "ok";
}
