/* Manages the buffers of a response, and builds shared error responses. A handler_refuses_*
 * function returns true if it has put an error into `out`. -ENODATA means missing history. */
#include "store/endpoint/handler.h"

#include "store/command/definitions.h"
#include "store/mvcc/leap.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#define REFUSAL_BYTES 512

void answer_clear(struct answer *a)
{
	a->head = (struct response){0};
	writer_clear(&a->kvs);
	writer_clear(&a->text);
}

void answer_free(struct answer *a)
{
	writer_free(&a->kvs);
	writer_free(&a->text);
}

void answer_refuse(struct answer *a, int error, const char *format, ...)
{
	char line[REFUSAL_BYTES];
	va_list args;

	va_start(args, format);
	vsnprintf(line, sizeof(line), format, args);
	va_end(args);
	answer_clear(a);
	a->head.error = error;
	writer_raw(&a->text, line, strlen(line));
	a->head.text = span_of_writer(&a->text);
}

bool handler_refuses_lost(struct store *s, uint64_t rev, struct answer *out)
{
	if (!mvcc_is_lost(store_mvcc(s), rev))
		return false;
	answer_refuse(out, -ENODATA,
		      "the cluster was restored or recovered, and has lost revision %llu: "
		      "choose one from `tallyctl log`",
		      (unsigned long long)rev);
	return true;
}

void handler_refuse_read(struct store *s, struct span key, uint64_t rev, int error,
			 struct answer *out)
{
	struct mvcc *m = store_mvcc(s);
	int size = (int)(key.size < 200 ? key.size : 200); /* Shorten long keys in messages. */
	const char *name = key.data ? key.data : "";

	if (error == -ENODATA && handler_refuses_cut(m, key, rev, out))
		return;
	if (error == -ENOENT && rev > mvcc_revision(m))
		answer_refuse(out, error, "revision %llu does not exist yet: the store is at %llu",
			      (unsigned long long)rev, (unsigned long long)mvcc_revision(m));
	else if (error == -ENOENT)
		answer_refuse(out, error, "%.*s: no such key", size, name);
	else if (error == -ENODATA)
		answer_refuse(out, error, "revision %llu has been compacted: the oldest is %llu",
			      (unsigned long long)rev,
			      (unsigned long long)mvcc_compact_revision(m));
	else
		answer_refuse(out, error, "%.*s: %s", size, name, strerror(-error));
}

const char *handler_error_text(int error)
{
	switch (error) {
	case -ENOENT:
		return "no such key";
	case -ENOTEMPTY:
		return "the directory is not empty: use --recursive";
	case -ENOTDIR:
		return "a part of its path is a file";
	case -EISDIR:
		return "is a directory";
	case -ECANCELED:
		return "has changed since that revision, so nothing was done";
	case -EOPNOTSUPP:
		return "needs a newer version of tallyfs on all members, so nothing was done";
	case -EPERM:
		return DEFINITIONS_DIR " is reserved for the options of copies, so nothing has "
				       "changed: use tallyctl adopt to change them";
	case -ENOSPC:
		return "no space: this does not fit quota=, the disk of a member, or one revision; "
		       "nothing has changed";
	case -ETIMEDOUT:
		return "the cluster did not answer in time; the write may still take effect";
	case -ESHUTDOWN:
		return "the node is stopping; the write may still take effect";
	case -EIO:
		return "this node accepts no writes: see tallyctl status";
	default:
		return strerror(-error);
	}
}
