/* error.h: a one-line error message for the user, to accompany an error code.
 *
 * A function that can explain its failure takes a `struct error *why`. If it fails, it writes one
 * line there, without a newline. After a success the line means nothing, unless the function's
 * header says otherwise. One thread at a time may use a struct error.
 *
 * A caller that does not want the line passes NULL, unless the function's header forbids that.
 * The functions below then write nothing. They never change errno. */
#ifndef TALLY_BASE_ERROR_H
#define TALLY_BASE_ERROR_H

/* Three times PATH_MAX, because a message can name several paths. Longer ones are truncated. */
#define ERROR_BYTES (3 * 4096)

/* The struct is large. Keep it out of messages, and out of structs that exist many times. */
struct error {
	char text[ERROR_BYTES];
};

/* Sets the message. No argument may point into `why`. */
void error_set(struct error *why, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Appends to a message that is already set. No argument may point into `why`. */
void error_append(struct error *why, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* Sets the message and evaluates to `code`: `return error_fail(why, -EINVAL, "%s is empty", name);`
 * As a macro, it lets the compiler see the result when it checks for uninitialized variables. */
#define error_fail(why, code, ...) (error_set(why, __VA_ARGS__), (code))

/* Sets the message "PATH: WHAT", and returns `code`. */
static inline int error_at_path(struct error *why, int code, const char *path, const char *what)
{
	return error_fail(why, code, "%s: %s", path, what);
}

#endif
