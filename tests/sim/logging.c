/* Implements base/log.h for the simulator. If tracing is on, the daemons' log lines are printed
 * among the other events. The line of a failed assertion is always printed. */
#include "base/log.h"
#include "tests/sim/machine.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

void log_setup(const char *node_name, enum log_level level, enum log_target target)
{
	(void)node_name, (void)level, (void)target;
}

void log_event(enum log_level level, const char *format, ...)
{
	const struct machine *m = machine_now();
	bool aborts = strstr(format, "Assertion failed") == format;
	happened(HAPPENED_log, m ? m->number : 0, level, 0);
	if (!aborts && !world_prints())
		return;
	va_list args;
	va_start(args, format);
	printf("             | ");
	vprintf(format, args);
	printf("\n");
	va_end(args);
	if (aborts)
		fflush(stdout);
}
