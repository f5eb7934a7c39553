/* metric.c: writes one metric in Prometheus's text format. */
#include "fs/virtual/metric.h"

#include <inttypes.h>

void write_help_and_type(struct writer *out, const char *name, const char *type, const char *help)
{
	writer_line(out, "# HELP tallyfs_%s %s", name, help);
	writer_line(out, "# TYPE tallyfs_%s %s", name, type);
}

void gauge(struct writer *out, const char *name, uint64_t value, const char *help)
{
	write_help_and_type(out, name, "gauge", help);
	writer_line(out, "tallyfs_%s %" PRIu64, name, value);
}

void counter(struct writer *out, const char *name, uint64_t value, const char *help)
{
	write_help_and_type(out, name, "counter", help);
	writer_line(out, "tallyfs_%s %" PRIu64, name, value);
}
