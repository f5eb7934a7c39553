/* Tests the shape of the trees that the writer of bbolt's files builds.
 *
 * bbolt is etcd's database. A page has a header (number, flags, count and extra pages), and then an
 * element per key, which points to the key's bytes. */
#include "ext/etcd/bolt/format.h"
#include "ext/etcd/bolt/write.h"

#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cmocka.h>

#define PAGE BOLT_WRITE_PAGE_BYTES

static const uint8_t zeros[3 * PAGE];

struct walk {
	struct span file;
	uint64_t pages; /* The number of pages that were visited. */
	uint32_t keys;  /* The number of keys that were visited. */
	size_t (*value_size)(uint32_t number);
};

/* Returns a reader at an offset of the file. */
static struct reader at(const struct walk *w, uint64_t offset)
{
	assert_true(offset < w->file.size);
	return reader_over((const uint8_t *)w->file.data + offset, w->file.size - offset);
}

/* Each key begins with its number. */
static uint32_t key_number(const struct walk *w, uint64_t offset)
{
	struct reader r = at(w, offset);
	return be32toh(htole32(reader_u32(&r)));
}

/* Checks a tree as bbolt does, and returns its depth. */
static unsigned walk_tree(struct walk *w, uint64_t page)
{
	struct reader r = at(w, page * PAGE);
	assert_int_equal(reader_u64(&r), page);
	const uint16_t flags = reader_u16(&r), count = reader_u16(&r);
	const uint64_t pages = 1 + reader_u32(&r);
	unsigned depth = 0;
	w->pages += pages;
	assert_true(flags == BOLT_PAGE_LEAF || (flags == BOLT_PAGE_BRANCH && count >= 2));
	for (unsigned i = 0; i < count; i++) {
		const size_t element = r.offset;
		if (flags == BOLT_PAGE_LEAF)
			assert_int_equal(reader_u32(&r), 0);
		const size_t key = element + reader_u32(&r), key_end = key + reader_u32(&r);
		assert_int_equal(key_number(w, page * PAGE + key), w->keys);
		if (flags == BOLT_PAGE_LEAF) {
			assert_int_equal(reader_u32(&r), w->value_size(w->keys));
			assert_true(key_end + w->value_size(w->keys++) <= pages * PAGE);
			continue;
		}
		const unsigned below = walk_tree(w, reader_u64(&r));
		assert_true(i == 0 || below == depth);
		depth = below;
	}
	return depth + 1;
}

/* Writes one bucket with this many keys, checks it, and returns the depth of its tree. */
static unsigned assert_writes_valid_tree(uint32_t keys, size_t (*value_size)(uint32_t number))
{
	struct bolt_writer writer;
	uint32_t key[BOLT_WRITE_KEY_MAX / sizeof(uint32_t)] = {0};
	const int fd = memfd_create("bolt", MFD_CLOEXEC);
	bolt_write_begin(&writer, fd);
	bolt_write_bucket(&writer, "b");
	for (uint32_t i = 0; i < keys; i++) {
		key[0] = htobe32(i);
		bolt_put(&writer, (struct span){key, sizeof(key)},
			 (struct span){zeros, value_size(i)});
	}
	assert_int_equal(bolt_write_end(&writer), 0);
	assert_int_equal(lseek(fd, 0, SEEK_END), writer.size);
	void *map = mmap(NULL, writer.size, PROT_READ, MAP_SHARED, fd, 0);
	struct walk w = {.file = {map, writer.size}, .value_size = value_size};
	/* The meta page names the list of buckets. There, the root of the tree follows the one-byte
	 * name "b". */
	struct reader r = at(&w, BOLT_HEADER_BYTES + 4 * sizeof(uint32_t));
	r = at(&w, reader_u64(&r) * PAGE + BOLT_HEADER_BYTES + BOLT_ELEMENT_BYTES + 1);
	const unsigned depth = walk_tree(&w, reader_u64(&r));
	assert_int_equal(w.keys, keys);
	/* The other pages are the two meta pages and the list of buckets. */
	assert_int_equal((w.pages + 3) * PAGE, writer.size);
	munmap(map, writer.size);
	close(fd);
	return depth;
}

static size_t small(uint32_t number)
{
	return number % 3;
}

/* These sizes lie around that of a value which just fills one page, or two. */
static size_t near_a_page(uint32_t number)
{
	return PAGE * (1 + number % 2) - BOLT_HEADER_BYTES - BOLT_ELEMENT_BYTES - 509 + number % 3;
}

static size_t mixed(uint32_t number)
{
	return number % 5 < 2 ? near_a_page(number) : small(number);
}

/* The assertion returns the depth of the tree. Its second argument chooses the sizes of the
 * values. */
static void trees_of_each_size_are_balanced_and_have_no_lone_child(void **state)
{
	(void)state;
	for (uint32_t keys = 0; keys < 120; keys++) {
		assert_writes_valid_tree(keys, small);
		assert_writes_valid_tree(keys, near_a_page);
		assert_writes_valid_tree(keys, mixed);
	}
	assert_int_equal(assert_writes_valid_tree(3000, mixed), 6);
}

/* Each write to /dev/full fails with ENOSPC. The oversized value is refused before any write. */
static void bolt_write_end_returns_the_first_error(void **state)
{
	(void)state;
	struct bolt_writer w;
	const int fd = open("/dev/full", O_WRONLY | O_CLOEXEC);
	bolt_write_begin(&w, fd);
	bolt_write_bucket(&w, "b");
	for (uint8_t key = 0; key < 100; key++)
		bolt_put(&w, (struct span){&key, 1}, (struct span){zeros, sizeof(zeros)});
	assert_int_equal(bolt_write_end(&w), -ENOSPC);
	bolt_write_begin(&w, fd);
	bolt_write_bucket(&w, "b");
	bolt_put_begin(&w, (struct span){"k", 1}, BOLT_WRITE_VALUE_MAX + 1);
	assert_int_equal(bolt_write_end(&w), -EFBIG);
	close(fd);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(trees_of_each_size_are_balanced_and_have_no_lone_child),
		cmocka_unit_test(bolt_write_end_returns_the_first_error),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
