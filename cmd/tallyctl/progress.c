/* Draws the progress bar of tallyctl. */
#include "base/clock.h"
#include "cmd/lib/quantity.h"
#include "cmd/tallyctl/progress.h"
#include "cmd/tallyctl/table.h"

#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#define DRAW_NS INT64_C(100000000)
/* The width of the progress line without its label and the bar itself. */
#define NUMBERS_COLUMNS 26

static struct {
	const char *label; /* The label of the current progress bar, or NULL if no bar is shown. */
	uint64_t done_bytes;
	int64_t began_ns;
	int64_t drawn_ns;
} bar;

static void progress_draw(int percent)
{
	static const char full[] = "########################################";
	char done[QUANTITY_TEXT_BYTES], rate[QUANTITY_TEXT_BYTES];
	struct winsize window;
	int columns = ioctl(STDERR_FILENO, TIOCGWINSZ, &window) == 0 && window.ws_col > 0
			      ? window.ws_col
			      : 80;
	int room = columns - NUMBERS_COLUMNS - (int)strlen(bar.label);
	int width = room < 0 ? 0 : room < (int)strlen(full) ? room : (int)strlen(full);

	bar.drawn_ns = clock_mono_ns();
	int64_t took_ms = (bar.drawn_ns - bar.began_ns) / 1000000;
	fprintf(stderr, "\r%s [%-*.*s] %3d%% %6s %6s/s\033[K", bar.label, width,
		width * percent / 100, full, percent, quantity_size_text(bar.done_bytes, done),
		took_ms > 0 ? quantity_size_text(bar.done_bytes * 1000 / (uint64_t)took_ms, rate)
			    : "-");
}

void progress_show(const char *label, uint64_t done_bytes, uint64_t total_bytes)
{
	bar.done_bytes = done_bytes;
	if (bar.label ? clock_mono_ns() - bar.drawn_ns < DRAW_NS : !terminal_capable(STDERR_FILENO))
		return;
	if (!bar.label)
		bar.began_ns = clock_mono_ns();
	bar.label = label;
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
	if (!bar.label)
		return;
	fputc('\n', stderr);
	bar.label = NULL;
}
