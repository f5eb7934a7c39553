/* labels.c: a label is the hierarchical name under which a mirror gets access. Revoking it raises
 * its "stamp", which invalidates keys with an older one. `birth` is a random number that identifies
 * the cluster. The revoked labels are stored in the metadata value "labels":
 *
 *   u64 birth, u64 version, u32 count, then count times: bytes name, u64 stamp
 *
 * The names are valid labels in ascending order, and no stamp is 0. Each issued label has a value
 * "label/NAME" of its own, with the paths of its newest key. */
#include "ext/mirror/tables/labels.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "base/numbers.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define ISSUED_PREFIX "label/"
#define ISSUED_NAME_BYTES (sizeof(ISSUED_PREFIX) + LABEL_BYTES)
#define REVOCATION_BYTES_MIN 13u

static const struct span table_name = {"labels", 6};

bool label_valid(const char *name)
{
	static const char allowed[] =
		"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-";

	if (strlen(name) >= LABEL_BYTES || label_depth(name) > LABEL_DEPTH_MAX)
		return false;
	for (const char *at = name;; at++) {
		const size_t size = strspn(at, allowed);
		if (size == 0 || size > LABEL_COMPONENT_MAX || *at == '.' || *at == '-')
			return false;
		at += size;
		if (*at != '/')
			return *at == '\0';
	}
}

unsigned label_depth(const char *name)
{
	unsigned depth = *name != '\0';

	for (; *name; name++)
		depth += *name == '/';
	return depth;
}

bool label_is_below(const char *name, const char *above)
{
	const size_t size = strlen(above);

	return strncmp(name, above, size) == 0 && name[size] == '/';
}

void label_prefix(const char *name, unsigned depth, char out[LABEL_BYTES])
{
	size_t size = 0;

	while (depth > 0 && name[size] && (name[size] != '/' || --depth > 0))
		size++;
	*(char *)mempcpy(out, name, size) = '\0';
}

/* Returns the index of the first revocation whose name does not sort before `name`. */
static uint32_t labels_position(const struct labels *l, const char *name)
{
	return BISECT(i, l->count, strcmp(l->revoked[i].name, name) < 0);
}

uint64_t labels_stamp(const struct labels *l, const char *name)
{
	const uint32_t i = labels_position(l, name);

	return i < l->count && strcmp(l->revoked[i].name, name) == 0 ? l->revoked[i].stamp : 0;
}

bool labels_revoked(const struct labels *l, const struct label *label)
{
	char name[LABEL_BYTES];

	for (unsigned i = 0; l->count > 0 && i < label_depth(label->name); i++) {
		label_prefix(label->name, i + 1, name);
		if (labels_stamp(l, name) > label->stamps[i])
			return true;
	}
	return false;
}

void labels_revoke(struct labels *l, const char *name, uint64_t time_ns)
{
	ASSERT(label_valid(name));
	const uint64_t old = labels_stamp(l, name);
	const uint32_t i = labels_position(l, name);

	if (old == 0) {
		l->revoked = xreallocarray(l->revoked, l->count + 1, sizeof(*l->revoked));
		memmove(&l->revoked[i + 1], &l->revoked[i], (l->count++ - i) * sizeof(*l->revoked));
		snprintf(l->revoked[i].name, sizeof(l->revoked[i].name), "%s", name);
	}
	l->revoked[i].stamp = time_ns > old ? time_ns : old + 1;
	l->version++;
}

/* Encodes the revocations at, above and below `name`, or all if `name` is empty. */
void labels_encode_for(struct writer *w, const struct labels *l, const char *name)
{
	uint32_t count = 0;

	writer_u64(w, l->birth);
	writer_u64(w, l->version);
	const size_t count_offset = w->size;
	writer_u32(w, 0); /* The count is filled in below. */
	for (uint32_t i = 0; i < l->count; i++) {
		const struct revocation *r = &l->revoked[i];
		if (*name && strcmp(r->name, name) != 0 && !label_is_below(r->name, name) &&
		    !label_is_below(name, r->name))
			continue;
		writer_string(w, r->name);
		writer_u64(w, r->stamp);
		count++;
	}
	writer_patch_u32(w, count_offset, count);
}

int labels_decode(struct span bytes, struct labels *out)
{
	struct reader r = reader_over(bytes.data, bytes.size);
	struct labels l = {0};

	l.birth = reader_u64(&r);
	l.version = reader_u64(&r);
	l.count = reader_u32(&r);
	if (l.count > LABELS_REVOKED_MAX || l.count > reader_left(&r) / REVOCATION_BYTES_MIN)
		return -EBADMSG;
	if (l.count > 0)
		l.revoked = xmalloc(l.count * sizeof(*l.revoked));
	for (uint32_t i = 0; i < l.count && !r.failed; i++) {
		struct revocation *one = &l.revoked[i];
		if (!reader_text(&r, one->name, sizeof(one->name)) || !label_valid(one->name) ||
		    (i > 0 && strcmp(l.revoked[i - 1].name, one->name) >= 0) ||
		    (one->stamp = reader_u64(&r)) == 0)
			reader_fail(&r);
	}
	if (!reader_done(&r)) {
		labels_done(&l);
		return -EBADMSG;
	}
	*out = l;
	return 0;
}

int labels_load(struct mvcc *m, struct labels *out)
{
	void *value;
	size_t size;
	int error = mvcc_get_meta(m, table_name, &value, &size);

	if (error == -ENOENT) {
		*out = (struct labels){0};
		return 0;
	}
	if (error)
		return error;
	error = labels_decode((struct span){value, size}, out);
	free(value);
	return error;
}

void labels_done(struct labels *l)
{
	free(l->revoked);
	*l = (struct labels){0};
}

void labels_store(struct mvcc *m, const struct labels *l)
{
	struct writer w = {0};

	labels_encode_for(&w, l, "");
	mvcc_put_meta(m, table_name, span_of_writer(&w));
	writer_free(&w);
}

static struct span issued_name(const char *label, char out[ISSUED_NAME_BYTES])
{
	snprintf(out, ISSUED_NAME_BYTES, ISSUED_PREFIX "%s", label);
	return span_of_string(out);
}

int label_issued_load(struct mvcc *m, const char *label, struct writer *paths)
{
	char name[ISSUED_NAME_BYTES];
	void *value;
	size_t size;
	int error = mvcc_get_meta(m, issued_name(label, name), &value, &size);

	if (error)
		return error;
	if (paths)
		writer_raw(paths, value, size);
	free(value);
	return 0;
}

void label_issued_store(struct mvcc *m, const char *label, struct span paths)
{
	/* An empty value would delete the label. */
	ASSERT(paths.size > 0);
	char name[ISSUED_NAME_BYTES];

	mvcc_put_meta(m, issued_name(label, name), paths);
}

/* An mvcc_each_meta callback that appends the NAME of each "label/NAME" value, with a NUL. */
static int add_issued_name(void *ctx, struct span name, struct span value)
{
	const size_t prefix = strlen(ISSUED_PREFIX);

	(void)value;
	if (name.size > prefix && memcmp(name.data, ISSUED_PREFIX, prefix) == 0) {
		writer_raw(ctx, (const char *)name.data + prefix, name.size - prefix);
		writer_u8(ctx, '\0');
	}
	return 0;
}

int labels_issued(struct mvcc *m, struct writer *names)
{
	int error = mvcc_each_meta(m, add_issued_name, names), count = 0;

	for (size_t i = 0; i < names->size; i++)
		count += names->data[i] == '\0';
	return error ? error : count;
}

void label_command_birth(struct command *c, uint64_t random)
{
	*c = (struct command){.type = COMMAND_LABEL,
			      .write.truncate_to = COMMAND_NO_TRUNCATE,
			      .label.action = LABEL_BIRTH,
			      .label.birth = random ? random : 1};
}
