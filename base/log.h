/* log.h: the daemon's diagnostic log, with one line for each event.
 *
 * Lines go to stderr, or to syslog once the daemon runs in the background. If stderr is the systemd
 * journal, lines carry their priority instead of the time. The Raft core, the codecs and the
 * storage code never log. They return errors to their callers. */
#ifndef TALLY_BASE_LOG_H
#define TALLY_BASE_LOG_H

#include <stdbool.h>

enum log_level { LOG_LEVEL_ERROR, LOG_LEVEL_WARN, LOG_LEVEL_INFO, LOG_LEVEL_DEBUG };
enum log_target { LOG_TO_STDERR, LOG_TO_SYSLOG };

/* Configures the log. Call it before any thread starts. Every line carries `node_name`. Messages
 * less important than `level` are dropped. */
void log_setup(const char *node_name, enum log_level level, enum log_target target);
/* Logs one line. The format must not end in a newline. A text of more than 511 bytes is truncated
 * with "...". Any thread may call this function. */
void log_event(enum log_level level, const char *format, ...) __attribute__((format(printf, 2, 3)));

#define log_error(...) log_event(LOG_LEVEL_ERROR, __VA_ARGS__)
#define log_warn(...) log_event(LOG_LEVEL_WARN, __VA_ARGS__)
#define log_info(...) log_event(LOG_LEVEL_INFO, __VA_ARGS__)
#define log_debug(...) log_event(LOG_LEVEL_DEBUG, __VA_ARGS__)

#endif
