/* parser.h: the HTTP/1.1 parser, llhttp. Private to gateway.c.
 *
 * Debian 12 has only llhttp's unmaintained predecessor, http-parser, so the second half of this
 * file gives that library the same names. The Makefile defines HAVE_LLHTTP. */
#ifndef TALLY_EXT_ETCD_HTTP_PARSER_H
#define TALLY_EXT_ETCD_HTTP_PARSER_H

#ifdef HAVE_LLHTTP
#include <llhttp.h>

/* A callback returns this to stop the parser until llhttp_resume. */
#define parser_pause(parser) HPE_PAUSED

/* Returns the number of bytes that were consumed. */
static inline size_t parser_execute(llhttp_t *parser, const llhttp_settings_t *settings,
				    const char *data, size_t size)
{
	(void)settings;
	if (llhttp_execute(parser, data, size) != HPE_PAUSED)
		return size;
	return (size_t)(llhttp_get_error_pos(parser) - data);
}
#else
#include <http_parser.h>

#define llhttp_t http_parser
#define llhttp_settings_t http_parser_settings
#define llhttp_init(parser, type, settings) http_parser_init(parser, type)
#define llhttp_set_lenient_optional_cr_before_lf(parser, enabled) ((void)0)
#define llhttp_resume(parser) http_parser_pause(parser, 0)
#define llhttp_get_errno HTTP_PARSER_ERRNO
#define llhttp_should_keep_alive http_should_keep_alive
#define parser_pause(parser) (http_parser_pause(parser, 1), 0)
#define parser_execute http_parser_execute
#endif

#endif
