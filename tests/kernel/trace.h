/* trace.h: records what happens in an order, and prints that when a rule is violated. */
#ifndef TALLY_TESTS_KERNEL_TRACE_H
#define TALLY_TESTS_KERNEL_TRACE_H

#include <stdint.h>

#define REQUIRE(condition, ...) ((condition) ? (void)0 : violation(__VA_ARGS__))

/* Names the seed for reports, and makes a failed assertion a violation. */
void trace_setup(uint64_t seed);
/* Drops the lines so far. With TRACE=1, it prints them first. */
void trace_clear(void);
void trace(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* Returns a checksum of all lines that were cleared, with their times. */
uint32_t trace_checksum(void);
/* Prints the lines and the message, and ends the process. */
void violation(const char *format, ...) __attribute__((format(printf, 1, 2), noreturn));
/* Returns the name of a negative errno, or "ok" for any other result. */
const char *result_name(int result);

#endif
