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

#define TEXT_BYTES 512
#define PREFIX_BYTES 128

static const int priorities[] = {LOG_ERR, LOG_WARNING, LOG_INFO, LOG_DEBUG};
static const char *const names[] = {"error", "warn", "info", "debug"};

static struct {
	const char *node_name;
	enum log_level level;
	bool to_syslog;
	bool to_journal;
} settings = {.node_name = "tallyfs", .level = LOG_LEVEL_WARN};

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

void log_setup(const char *node_name, enum log_level level, enum log_target target)
{
	settings.node_name = node_name;
	settings.level = level;
	settings.to_syslog = target == LOG_TO_SYSLOG;
	settings.to_journal = log_stderr_is_journal();
	if (settings.to_syslog)
		openlog("tallyfs", LOG_PID, LOG_DAEMON);
}

/* Prints a line with one write(2), and takes no lock: a thread that libfuse cancelled in perror(3)
 * still holds the lock of stderr, and one that crashed in malloc(3) holds one of dprintf(3). */
static void log_to_stderr(enum log_level level, const char *text)
{
	char line[PREFIX_BYTES + TEXT_BYTES];
	struct timespec now;

	clock_gettime(CLOCK_REALTIME, &now);
	const int of_day_s = (int)(now.tv_sec % 86400);
	if (settings.to_journal)
		snprintf(line, sizeof(line), "<%d>%s: %s\n", priorities[level], settings.node_name,
			 text);
	else
		snprintf(line, sizeof(line), "%02d:%02d:%02d.%03ld %s %s: %s\n", of_day_s / 3600,
			 of_day_s / 60 % 60, of_day_s % 60, now.tv_nsec / 1000000,
			 settings.node_name, names[level], text);
	(void)!write(STDERR_FILENO, line, strlen(line));
}

void log_event(enum log_level level, const char *format, ...)
{
	char text[TEXT_BYTES];
	va_list args;

	if (level > settings.level)
		return;
	va_start(args, format);
	if (vsnprintf(text, sizeof(text), format, args) >= (int)sizeof(text))
		memcpy(text + sizeof(text) - sizeof("..."), "...", sizeof("..."));
	va_end(args);
	escape_message(text);
	if (settings.to_syslog)
		syslog(priorities[level], "%s: %s", settings.node_name, text);
	else
		log_to_stderr(level, text);
}
