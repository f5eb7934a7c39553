/* Fuzzes the reading of packed blocks. The input is a series of values, each with its length. They
 * become the versions 1, 2 and so on of one block, and may name each other as bases.
 *
 * Before each value are a flag that gives it a packed block's checksum, and the CRC for its key. */
#include "tests/fuzz/fuzz.h"

#include "store/mvcc/pack/pack.h"

#include <errno.h>

#define VERSIONS_MAX 100u

static struct backend *backend(void)
{
	static struct backend b;
	if (!b.env) {
		const struct backend_config config = {
			.dir = fuzz_path("pack"), .map_bytes = 64u << 20, .no_sync = true};
		FUZZ_CHECK(backend_open_filling(&b, &config, NULL) == 0);
	}
	return &b;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct backend *b = backend();
	struct reader in = reader_over(data, size);
	struct writer memory = {0};
	struct block_id id = {.ino = 2};
	MDB_txn *txn;

	FUZZ_CHECK(backend_fill_begin(b, &txn) == 0);
	while (reader_left(&in) > 0 && !in.failed && id.main < VERSIONS_MAX) {
		uint8_t key[BLOCK_KEY_BYTES];
		const bool packed = reader_u8(&in) & 1;
		const uint32_t crc = reader_u32(&in);
		const struct span value = reader_bytes(&in, MVCC_BLOCK_BYTES);
		id.main++;
		backend_block_key(key, &id, crc);
		FUZZ_CHECK((packed ? backend_put_checked(txn, b->blocks, key, sizeof key, value)
				   : backend_fill_put(txn, b->blocks,
						      (struct span){key, sizeof key}, value)) == 0);
	}
	for (; id.main > 0; id.main--) {
		struct span content = {0};
		const int error = pack_read(b, txn, &id, NULL, &memory, &content);
		FUZZ_CHECK(error == 0 || error == -EIO);
		FUZZ_CHECK(content.size <= MVCC_BLOCK_BYTES);
	}
	backend_fill_abort(txn);
	writer_free(&memory);
	return 0;
}
