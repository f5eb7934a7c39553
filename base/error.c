/* Formats the message in a struct error, and preserves errno. */
#include "base/error.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

static __attribute__((format(printf, 3, 0))) void error_write(struct error *why, size_t at,
							      const char *format, va_list args)
{
	const int saved = errno;

	vsnprintf(why->text + at, sizeof(why->text) - at, format, args);
	errno = saved;
}

void error_set(struct error *why, const char *format, ...)
{
	va_list args;

	if (!why)
		return;
	va_start(args, format);
	error_write(why, 0, format, args);
	va_end(args);
}

void error_append(struct error *why, const char *format, ...)
{
	va_list args;

	if (!why)
		return;
	va_start(args, format);
	error_write(why, strlen(why->text), format, args);
	va_end(args);
}
