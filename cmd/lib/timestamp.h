/* timestamp.h: reads and writes times as people do. Local times follow TZ and /etc/localtime. */
#ifndef TALLY_CMD_LIB_TIMESTAMP_H
#define TALLY_CMD_LIB_TIMESTAMP_H

#include <stdbool.h>
#include <stdint.h>

#define TIMESTAMP_BYTES 40

enum timestamp_zone { TIMESTAMP_UTC, TIMESTAMP_LOCAL };

/*
 * Parses a time of systemd.time(7) or `date -Is` into nanoseconds since 1970. Returns false for any
 * other text, and for a time that does not exist. A time without a zone is local.
 *
 *     [DAY] [HH:MM[:SS[.FRACTION]]] [ZONE]    DAY: 2026-11-22, today, yesterday
 *                                             ZONE: Z, UTC, +01, +0100, +01:00
 *     [-]AGE [ago]                            AGE: 1w, 1h30m, 2 days
 */
bool timestamp_parse(const char *text, int64_t now_ns, int64_t *out_ns);
/* Writes whole seconds as in RFC 3339. The text names its zone, so it means the same anywhere. */
void timestamp_format(int64_t time_ns, enum timestamp_zone zone, char out[TIMESTAMP_BYTES]);

#endif
