/* key_spelling.c: converts between etcd keys and paths. Each slash-separated segment of a key has a
 * plain or an escaped "spelling" (ext/etcd/README.md). An escaped name starts with '%', writes
 * special bytes as %XX, and ends with '=' for a file. A long one is split into nested "pieces",
 * joined by "+/%". */
#include "store/command/key_spelling.h"

#include <limits.h>
#include <string.h>
#include <sys/stat.h>

/* A name holds this many bytes of a segment. Even with each byte as %XX, it fits NAME_MAX. */
#define PIECE_BYTES 84u

static const char hex_digits[] = "0123456789ABCDEF";

bool kv_range_is_open(const struct kv_range *r)
{
	return r->end.size == 1 && *(const char *)r->end.data == 0;
}

bool kv_range_has(const struct kv_range *r, struct span key)
{
	if (r->end.size == 0)
		return span_equal(key, r->key);
	return span_compare(key, r->key) >= 0 &&
	       (kv_range_is_open(r) || span_compare(key, r->end) < 0);
}

static bool key_has_only(struct span s, const char *allowed)
{
	for (size_t i = 0; i < s.size; i++)
		if (!memchr(allowed, ((const char *)s.data)[i], strlen(allowed)))
			return false;
	return true;
}

bool kv_segment_is_plain(struct span segment)
{
	return segment.size > 0 && segment.size <= NAME_MAX && *(const char *)segment.data != '%' &&
	       !memchr(segment.data, 0, segment.size) && !span_is(segment, ".") &&
	       !span_is(segment, "..");
}

/* Decides which names the mount treats as special, like fs/inode/path.c. All nodes must map keys to
 * the same files, so this test must never change. */
bool kv_segment_is_reserved(struct span segment)
{
	const char *name = segment.data;
	const char *mark = segment.size > 0 ? memrchr(name, '@', segment.size) : NULL;
	if (!mark)
		return false;
	const struct span after = {mark + 1, segment.size - (size_t)(mark + 1 - name)};
	bool is_time = name[segment.size - 1] == 'Z' && key_has_only(after, "0123456789-T:.Z");
	return is_time || key_has_only(after, "0123456789-") || span_is(after, "watch") ||
	       span_is(segment, "@status") || span_is(segment, "@members") ||
	       span_is(segment, "@metrics");
}

static bool key_byte_is_escaped(uint8_t byte)
{
	return byte <= ' ' || byte > '~' || byte == '%' || byte == '=' || byte == '+' ||
	       byte == '@';
}

void kv_segment_escape(struct span segment, uint32_t type, struct writer *path)
{
	const uint8_t *bytes = segment.data;
	writer_u8(path, '%');
	for (size_t i = 0; i < segment.size; i++) {
		const char escaped[] = {'%', hex_digits[bytes[i] >> 4], hex_digits[bytes[i] & 15]};
		if (i > 0 && i % PIECE_BYTES == 0)
			writer_raw(path, "+/%", 3);
		if (key_byte_is_escaped(bytes[i]))
			writer_raw(path, escaped, sizeof(escaped));
		else
			writer_u8(path, bytes[i]);
	}
	if (type != S_IFDIR)
		writer_u8(path, '=');
}

static int key_hex_value(char digit)
{
	return digit >= '0' && digit <= '9'   ? digit - '0'
	       : digit >= 'A' && digit <= 'F' ? digit - 'A' + 10
					      : -1;
}

/* Unescapes up to PIECE_BYTES bytes from *at into `out`, advances *at, and returns their count.
 * Stops at anything that kv_segment_escape would not write, including a needless %XX. */
static size_t key_decode_piece(const char **at, const char *end, char *out)
{
	size_t count = 0;
	for (const char *c = *at; c < end && *c != '/' && count < PIECE_BYTES; *at = c) {
		if (!key_byte_is_escaped((uint8_t)*c)) {
			out[count++] = *c++;
			continue;
		}
		if (*c != '%' || end - c < 3 || key_hex_value(c[1]) < 0 || key_hex_value(c[2]) < 0)
			break;
		uint8_t byte = (uint8_t)(key_hex_value(c[1]) << 4 | key_hex_value(c[2]));
		if (!key_byte_is_escaped(byte))
			break;
		out[count++] = (char)byte;
		c += 3;
	}
	return count;
}

/* Decodes the first segment of `path`, and appends it to `key` at *key_size, which grows. *used
 * gets the number of bytes that the segment takes in `path`. */
enum kv_spelling kv_segment_decode(struct span path, size_t *used, char *key, size_t *key_size)
{
	const char *begin = path.data, *end = begin + path.size, *at = begin + 1;
	if (*begin != '%') {
		const char *slash = memchr(begin, '/', path.size);
		*used = slash ? (size_t)(slash - begin) : path.size;
		memcpy(key + *key_size, begin, *used);
		*key_size += *used;
		return KV_SPELLING_PLAIN;
	}
	for (bool first = true;; first = false, at += 3) {
		size_t count = key_decode_piece(&at, end, key + *key_size);
		*key_size += count;
		if (count == 0 && !first)
			return KV_SPELLING_INVALID;
		if (count < PIECE_BYTES || end - at < 3 || memcmp(at, "+/%", 3) != 0)
			break;
	}
	bool file = at < end && *at == '=';
	*used = (size_t)(at + file - begin);
	if (*used < path.size && begin[*used] != '/')
		return KV_SPELLING_INVALID;
	return file ? KV_SPELLING_FILE : KV_SPELLING_DIRECTORY;
}

/* Writes the key of a file's relative path to `key`. Returns its size, or 0 if it is no key. */
size_t kv_key_of(struct span path, char *key)
{
	size_t size = 0, used;
	while (path.size > 0) {
		enum kv_spelling spelling = kv_segment_decode(path, &used, key, &size);
		if (spelling == KV_SPELLING_INVALID)
			return 0;
		if (used == path.size)
			return spelling == KV_SPELLING_DIRECTORY ? 0 : size;
		if (spelling == KV_SPELLING_FILE)
			return 0;
		key[size++] = '/';
		path = (struct span){(const char *)path.data + used + 1, path.size - used - 1};
	}
	return 0;
}

/* Returns true if `name` is a full piece that ends in '+', so that another piece follows. */
bool kv_name_continues(struct span name)
{
	char piece[PIECE_BYTES];
	const char *at = name.data, *end = at + name.size;
	return name.size > PIECE_BYTES && *at++ == '%' &&
	       key_decode_piece(&at, end, piece) == PIECE_BYTES && at + 1 == end && *at == '+';
}

/* Returns the offset of the name that ends at the offset `end` of a path. */
static size_t key_name_begin(const char *path, size_t end)
{
	const char *slash = memrchr(path, '/', end);
	return slash ? (size_t)(slash + 1 - path) : 0;
}

/* Appends `path` to `out` with its last segment in the other spelling. False means it has none. */
bool kv_other_spelling(struct span path, uint32_t type, struct writer *out)
{
	char segment[MVCC_KEY_MAX];
	const char *text = path.data;
	size_t begin = key_name_begin(text, path.size), size = 0, used;
	while (begin > 0 && text[begin] == '%') { /* Go back to the segment's first piece. */
		size_t above = key_name_begin(text, begin - 1);
		if (!kv_name_continues((struct span){text + above, begin - 1 - above}))
			break;
		begin = above;
	}
	const struct span last = {text + begin, path.size - begin};
	enum kv_spelling spelling = kv_segment_decode(last, &used, segment, &size);
	writer_raw(out, text, begin);
	if (spelling == KV_SPELLING_PLAIN) {
		kv_segment_escape(last, type, out);
		return true;
	}
	writer_raw(out, segment, size);
	return spelling == (type == S_IFDIR ? KV_SPELLING_DIRECTORY : KV_SPELLING_FILE) &&
	       kv_segment_is_plain((struct span){segment, size});
}
