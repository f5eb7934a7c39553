/* timestamp.h: reads and writes times as people do. Local times follow TZ and /etc/localtime. */
#ifndef TALLY_BASE_TIMESTAMP_H
#define TALLY_BASE_TIMESTAMP_H

#include <stdbool.h>
#include <stdint.h>

#define TIMESTAMP_BYTES 40

enum timestamp_zone { TIMESTAMP_UTC, TIMESTAMP_LOCAL };

struct timestamp {
	int64_t ns; /* The time since 1970, clamped to the range of int64_t. */
	/* The end of that second for a time of day without a fraction, and otherwise `ns`. tallyctl
	 * prints whole seconds, and such a time must include the change that it was printed for. */
	int64_t end_ns;
	bool absolute; /* True if the text has a year and a zone. */
	/* Why the text names no single moment, or NULL. Both times are then 0. */
	const char *problem;
};

/*
 * Parses what date(1), git and journalctl commonly take or print, in any letter case. Returns false
 * for other text. A time without a zone is in `zone`. The parts may come in any order:
 *
 *     DAY     2026-11-22, 2026/11/22, Sun Nov 22 2026, 22 November, today, yesterday, [last] friday
 *     CLOCK   10:00, 10:00:07.5, T100007, T10, 3pm, noon
 *     ZONE    Z, UTC, GMT, +01, +0100, +01:00, or the local zone's abbreviation
 *
 * An age stands alone: 1h30m, -1h, "2 days ago", 2.days.ago, "last week". So do ten digits of
 * seconds since 1970, which may have a fraction or git's offset: "1795341600 +0100".
 */
bool timestamp_parse(const char *text, int64_t now_ns, enum timestamp_zone zone,
		     struct timestamp *out);
/* Writes whole seconds as in RFC 3339. The text names its zone, so it means the same anywhere. */
void timestamp_format(int64_t time_ns, enum timestamp_zone zone, char out[TIMESTAMP_BYTES]);

#endif
