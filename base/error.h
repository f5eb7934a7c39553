/* error.h: the line that tells a person why a call has failed.
 *
 * A function that can explain its failure takes a `struct error *why`. If it fails, it writes one
 * line there, without a newline. After a success the line means nothing, unless the function's
 * header says otherwise. One thread at a time may use a struct error.
 *
 * A caller that does not want the line passes NULL, unless the function's header forbids that.
 * The functions below then write nothing. They never change errno.
 */
#ifndef TALLY_BASE_ERROR_H
#define TALLY_BASE_ERROR_H

/* The longest lines name several paths, so this is three times PATH_MAX. Longer lines are cut. */
#define ERROR_BYTES (3 * 4096)

/* The struct is large. Keep it out of messages, and out of structs that exist many times. */
struct error {
	char text[ERROR_BYTES];
};

/* Replaces the line. No argument may point into `why`. */
void error_set(struct error *why, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Adds to the end of a line that has been set. No argument may point into `why`. */
void error_append(struct error *why, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* Sets the line, and yields `code`: `return error_fail(why, -EINVAL, "%s is empty", name);`.
 * It is a macro, so that the compiler knows the result when it looks for unset variables. */
#define error_fail(why, code, ...) (error_set(why, __VA_ARGS__), (code))

#endif
