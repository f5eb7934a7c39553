/* Writes the daemon's log lines to stderr, to the systemd journal or to syslog. */
#include "base/log.h"

#include "base/escape.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <syslog.h>
#include <time.h>
#include <unistd.h>

static struct {
	const char *node_name;
	enum log_level level;
	bool to_syslog;
	bool to_journal;
} settings = {"tallyfs", LOG_LEVEL_WARN, false, false};

/* Returns true if stderr is connected to the systemd journal. In that case JOURNAL_STREAM holds the
 * device and inode number of stderr (systemd.exec(5)). */
static bool log_stderr_is_journal(void)
{
	const char *stream = getenv("JOURNAL_STREAM");
	char own[48];
	struct stat st;

	if (!stream || fstat(STDERR_FILENO, &st) != 0)
		return false;
	snprintf(own, sizeof(own), "%llu:%llu", (unsigned long long)st.st_dev,
		 (unsigned long long)st.st_ino);
	return strcmp(own, stream) == 0;
}

void log_setup(const char *node_name, enum log_level level, bool to_syslog)
{
	settings.node_name = node_name;
	settings.level = level;
	settings.to_syslog = to_syslog;
	settings.to_journal = log_stderr_is_journal();
	if (to_syslog)
		openlog("tallyfs", LOG_PID, LOG_DAEMON);
}

void log_event(enum log_level level, const char *format, ...)
{
	static const int priorities[] = {LOG_ERR, LOG_WARNING, LOG_INFO, LOG_DEBUG};
	static const char *const names[] = {"error", "warn", "info", "debug"};
	char text[512];
	va_list args;

	if (level > settings.level)
		return;
	va_start(args, format);
	if (vsnprintf(text, sizeof(text), format, args) >= (int)sizeof(text))
		memcpy(text + sizeof(text) - sizeof("..."), "...", sizeof("..."));
	va_end(args);
	escape_message(text);
	if (settings.to_syslog) {
		syslog(priorities[level], "%s: %s", settings.node_name, text);
		return;
	}
	if (settings.to_journal) {
		dprintf(STDERR_FILENO, "<%d>%s: %s\n", priorities[level], settings.node_name, text);
		return;
	}
	struct timespec ts;
	struct tm tm;
	clock_gettime(CLOCK_REALTIME, &ts);
	gmtime_r(&ts.tv_sec, &tm);
	/* Bypass the stdio stream of stderr. libfuse cancels threads, and a thread that is
	 * cancelled inside perror(3) leaves the stream locked forever. */
	dprintf(STDERR_FILENO, "%02d:%02d:%02d.%03ld %s %s: %s\n", tm.tm_hour, tm.tm_min, tm.tm_sec,
		ts.tv_nsec / 1000000, settings.node_name, names[level], text);
}
