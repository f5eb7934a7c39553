/* terminal.h: runs a program, such as an editor, on a pseudoterminal. A test can type keys and wait
 * for output. Only one thread may use a terminal.
 *
 * Nothing is rendered. The program's output, including escape sequences, is stored and searched as
 * text. The terminal is a vt100 with 24 lines, to which programs send no queries. Before typing,
 * wait for output that shows that the program is reading. */
#ifndef TALLY_TESTS_LIB_TERMINAL_H
#define TALLY_TESTS_LIB_TERMINAL_H

#include <stdbool.h>
#include <stddef.h>

struct terminal {
	int pid;
	int fd;
	char *text; /* All output so far, NUL-terminated. */
	size_t size;
	size_t capacity;
	size_t seen; /* terminal_shows searches from this offset. */
};

/* Starts argv in `directory`, with HOME set to `home`. Returns 0 or a negative errno. */
int terminal_start(struct terminal *t, const char *directory, const char *home,
		   const char *const argv[]);
/* Sends the keys unchanged. */
bool terminal_type(struct terminal *t, const char *keys);
/* Waits until `text` appears in the output after the previous match. */
bool terminal_shows(struct terminal *t, const char *text, int limit_ms);
/* Waits until condition(ctx) is true, and collects the program's output meanwhile. */
bool terminal_until(struct terminal *t, bool (*condition)(void *ctx), void *ctx, int limit_ms);
/* Waits for the program to exit, and closes the terminal. Returns the exit status as in struct
 * run_result. On timeout, kills the program and returns -1. */
int terminal_end(struct terminal *t, int limit_ms);
/* Like terminal_end, but does not wait. Use this to clean up after a failure. */
void terminal_drop(struct terminal *t);

#endif
