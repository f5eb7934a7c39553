/* format.c: formats watch events as lines of text. */
#include "base/escape.h"
#include "store/watch/watch.h"

#include <stdio.h>
#include <string.h>

void watch_format_line(struct writer *out, const struct mvcc_event *e)
{
	static const char *const names[] = {[MVCC_EVENT_PUT] = "put",
					    [MVCC_EVENT_DELETE] = "delete",
					    [MVCC_EVENT_RENAME] = "rename"};
	char head[48];
	snprintf(head, sizeof(head), "%llu\t%s\t", (unsigned long long)e->rev.main, names[e->type]);
	writer_raw(out, head, strlen(head));
	escape_name(out, e->key);
	if (e->type == MVCC_EVENT_RENAME) {
		writer_u8(out, '\t');
		escape_name(out, e->to);
	}
	writer_u8(out, '\n');
}
