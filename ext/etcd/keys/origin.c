/* origin.c: remembers the directory into which an etcd snapshot was imported, to warn if etcd_root=
 * differs. The metadata value "etcd_origin" is a slash and then that directory. */
#include "ext/etcd/keys/origin.h"

#include "base/log.h"

#include <stdlib.h>

#define NAME "etcd_origin"

static const struct span name = {NAME, sizeof(NAME) - 1};

void kv_origin_set(struct mvcc *m, struct span root)
{
	struct writer value = {0};
	/* An empty value would delete the name. */
	writer_u8(&value, '/');
	writer_raw(&value, root.data, root.size);
	mvcc_put_meta(m, name, span_of_writer(&value));
	writer_free(&value);
}

void kv_origin_check(struct mvcc *m, struct span root)
{
	void *value;
	size_t size;
	if (mvcc_get_meta(m, name, &value, &size) != 0)
		return;
	if (size > 0 && !span_equal(root, (struct span){(const char *)value + 1, size - 1}))
		log_warn("etcd's data was imported with etcd_root=%.*s, so clients won't find "
			 "their keys and leases: start this node with that option",
			 (int)size, (const char *)value);
	free(value);
}
