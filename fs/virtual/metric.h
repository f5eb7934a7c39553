/* metric.h: writes one metric in Prometheus's text format. Names get the prefix tallyfs_. */
#ifndef TALLY_FS_VIRTUAL_METRIC_H
#define TALLY_FS_VIRTUAL_METRIC_H

#include "base/codec.h"

/* Begins a metric whose samples the caller writes. */
void write_help_and_type(struct writer *out, const char *name, const char *type, const char *help);
void gauge(struct writer *out, const char *name, uint64_t value, const char *help);
void counter(struct writer *out, const char *name, uint64_t value, const char *help);

#endif
