/* Draws the progress bar of tallyctl. */
#include "base/clock.h"
#include "base/escape.h"
#include "cmd/lib/quantity.h"
#include "cmd/tallyctl/ctl.h"
#include "cmd/tallyctl/progress.h"
#include "cmd/tallyctl/table.h"

#include <inttypes.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#define LEFT_S_MAX (100 * 3600)
#define DRAW_NS (100 * NS_PER_MS)
/* The width of the progress line without its label and the bar itself. */
#define NUMBERS_COLUMNS 37

static struct {
	const char *label; /* The label of the current progress bar, or NULL if no bar is shown. */
	uint64_t done_bytes;
	uint64_t total_bytes;
	uint64_t began_bytes; /* The amount that was done at `began_ns`. */
	int64_t began_ns;
	int64_t drawn_ns;
} bar;
static bool line_shown;      /* True while the terminal shows a text of progress_line. */
static int64_t wait_shown_s; /* The seconds in that text if it is from progress_wait, or 0. */

/* Writes the time left at the average rate so far, such as 1:05 or 2:10:00. */
static void format_time_left(int percent, uint64_t bytes_per_s, char out[16])
{
	const uint64_t bytes = percent < 100 && bar.total_bytes > bar.done_bytes
				       ? bar.total_bytes - bar.done_bytes
				       : 0;
	const uint64_t s = bytes == 0 ? 0 : bytes_per_s ? bytes / bytes_per_s + 1 : LEFT_S_MAX;

	if (s >= LEFT_S_MAX)
		snprintf(out, 16, "-:--");
	else if (s >= 3600)
		snprintf(out, 16, "%" PRIu64 ":%02" PRIu64 ":%02" PRIu64, s / 3600, s / 60 % 60,
			 s % 60);
	else
		snprintf(out, 16, "%" PRIu64 ":%02" PRIu64, s / 60, s % 60);
}

static int progress_columns(void)
{
	struct winsize window;

	return ioctl(STDERR_FILENO, TIOCGWINSZ, &window) == 0 && window.ws_col ? window.ws_col : 80;
}

void progress_line(const char *text)
{
	/* Truncate to the terminal's width, because \r cannot overwrite a line that has wrapped. */
	if (!terminal_capable(STDERR_FILENO))
		return;
	fprintf(stderr, "\r%.*s\033[K", progress_columns() - 1, text);
	line_shown = !bar.label && *text;
	wait_shown_s = 0;
}

void progress_wait(const char *what, int64_t since_ns)
{
	const int64_t waited_s = (clock_mono_ns() - since_ns) / NS_PER_S;
	char line[256];

	/* Draw once per second, only on the main thread, and never over another line or a bar. */
	if (waited_s == 0 || gettid() != getpid() || bar.label || waited_s == wait_shown_s ||
	    (line_shown && wait_shown_s == 0))
		return;
	snprintf(line, sizeof(line), "Waiting for %s (%" PRId64 " s)", what, waited_s);
	progress_line(line);
	wait_shown_s = line_shown ? waited_s : 0;
}

void progress_wait_end(void)
{
	if (gettid() == getpid() && wait_shown_s > 0)
		progress_line("");
}

static void progress_draw(int percent)
{
	static const char full[] = "########################################";
	char done[QUANTITY_TEXT_BYTES], rate[QUANTITY_TEXT_BYTES] = "-", left[16], line[256];
	int room = progress_columns() - NUMBERS_COLUMNS - (int)strlen(bar.label);
	int width = room < 0 ? 0 : room < (int)strlen(full) ? room : (int)strlen(full);

	bar.drawn_ns = clock_mono_ns();
	int64_t took_ms = (bar.drawn_ns - bar.began_ns) / NS_PER_MS;
	uint64_t bytes_per_s =
		took_ms > 0 ? (bar.done_bytes - bar.began_bytes) * 1000 / (uint64_t)took_ms : 0;
	if (bytes_per_s > 0)
		quantity_size_text(bytes_per_s, rate);
	quantity_size_text(bar.done_bytes, done);
	format_time_left(percent, bytes_per_s, left);
	if (bar.total_bytes == 0 && percent < 100)
		snprintf(line, sizeof(line), "%s %6s %6s/s", bar.label, done, rate);
	else
		snprintf(line, sizeof(line), "%s [%-*.*s] %3d%% %5s left %6s %6s/s", bar.label,
			 width, width * percent / 100, full, percent, left, done, rate);
	progress_line(line);
}

void progress_show(const char *label, uint64_t done_bytes, uint64_t total_bytes)
{
	/* Each step of a task has its own rate. */
	if (!bar.label || strcmp(label, bar.label) != 0 || done_bytes < bar.done_bytes) {
		bar.began_ns = clock_mono_ns();
		bar.began_bytes = done_bytes;
	}
	bar.done_bytes = done_bytes;
	bar.total_bytes = total_bytes;
	if (!bar.label && !terminal_capable(STDERR_FILENO))
		return;
	const bool due = !bar.label || clock_mono_ns() - bar.drawn_ns >= DRAW_NS;
	bar.label = label;
	if (!due)
		return;
	progress_draw(done_bytes < total_bytes ? (int)(done_bytes * 100 / total_bytes) : 99);
}

void progress_finish(void)
{
	if (bar.label)
		progress_draw(100);
	progress_break();
}

void progress_break(void)
{
	if (line_shown)
		progress_line("");
	if (!bar.label)
		return;
	fputc('\n', stderr);
	bar.label = NULL;
}

void ctl_print_step(const struct ctl *ctl, const char *format, ...)
{
	char text[3 * PATH_MAX];
	va_list args;

	va_start(args, format);
	vsnprintf(text, sizeof(text), format, args);
	va_end(args);
	escape_message(text);
	const bool logs = ctl->options->json || ctl->options->foreground;
	fprintf(logs ? stderr : stdout, "%s\n", text);
	/* A later step may fork, and its child must inherit no buffered line. */
	fflush(stdout);
}
