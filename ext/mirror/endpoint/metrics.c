/* metrics.c: the metrics of mirrors and copies. */
#include "base/clock.h"
#include "base/escape.h"
#include "ext/mirror/endpoint/fleet_io.h"
#include "ext/mirror/follow/mirror.h"
#include "fs/ext.h"
#include "fs/virtual/metric.h"
#include "store/replica/metrics.h"

#include <string.h>

void ext_mirror_metrics(struct mirror *m, const struct store_metrics *f, struct writer *out)
{
	struct mirror_status s;

	mirror_status(m, &s);
	write_help_and_type(out, "mirror_info", "gauge", "The label of this mirror; always 1.");
	writer_line(out, "tallyfs_mirror_info{label=\"%s\"} 1", s.label);
	write_help_and_type(out, "mirror_seconds_since_current", "gauge",
			    "Time since this mirror was last known to be up to date.");
	writer_line(out, "tallyfs_mirror_seconds_since_current %.3f",
		    (double)(clock_mono_ns() - s.current_ns) / 1e9);
	counter(out, "mirror_received_bytes_total", s.received_bytes,
		"Bytes received from upstreams.");
	counter(out, "mirror_jumps_total", s.jumps,
		"Full resynchronizations, including the initial copy.");
	counter(out, "mirror_checks_total", s.checks,
		"Consistency checks in which this mirror matched its upstream.");
	counter(out, "mirror_repairs_total", s.repairs,
		"Consistency checks that found a difference.");
	counter(out, "read_barriers_total", f->barriers_asked,
		"Reads that required confirmation from the cluster.");
}

/* Writes one series for each state that a copy can have. */
static void write_copy_state(const struct copy_report *w, struct writer *out)
{
	static const char start[] = "tallyfs_copy_state{copy=\"";

	for (enum copy_report_outcome state = COPY_REPORT_OK; state <= COPY_REPORT_FAILED;
	     state++) {
		writer_raw(out, start, strlen(start));
		for (const char *c = w->path[0] ? w->path : "/"; *c; c++) {
			if (*c == '"' || *c == '\\')
				writer_u8(out, '\\');
			writer_u8(out, (uint8_t)*c);
		}
		writer_line(out, "\",state=\"%s\"} %d", copy_report_outcome_name(state),
			    state == w->outcome);
	}
}

/* A series must be unique, so of several copies of one path, only the first is shown. That is
 * the one in the worst state. */
static void write_copy_metrics(const struct copy_reports *own, struct writer *out)
{
	struct copy_report w, first;

	write_help_and_type(out, "copy_state", "gauge",
			    "1 for the current state of each copy on this node.");
	for (struct reader r = reader_over(own->bytes, own->size); copy_report_next(&r, &w);) {
		struct reader search = reader_over(own->bytes, own->size);
		escape_message(w.path);
		while (copy_report_next(&search, &first)) {
			escape_message(first.path);
			if (strcmp(first.path, w.path) == 0)
				break;
		}
		if (reader_left(&search) == reader_left(&r))
			write_copy_state(&w, out);
	}
}

void ext_metrics(struct store *s, struct writer *out)
{
	const struct fleet_counts n = store_fleet_counts(s);
	struct copy_reports own;

	fleet_own_copies(store_fleet(s), &own);
	const unsigned problems = copy_reports_count_problems(copy_reports_span(&own));
	write_copy_metrics(&own, out);
	gauge(out, "sync_problems", problems,
	      "Copies on this node in a state other than ok or waiting.");
	gauge(out, "mirrors_sync_problems", n.copy_problems,
	      "Copies with problems on the mirrors served by this node.");
	gauge(out, "mirrors_served", n.mirrors - n.silent,
	      "Mirrors served by this node, directly or through other mirrors.");
	gauge(out, "mirrors_behind", n.behind, "Mirrors that are not up to date.");
	gauge(out, "mirrors_silent", n.silent,
	      "Mirrors that stopped polling this node in the last day; they may have switched to "
	      "another upstream.");
}
