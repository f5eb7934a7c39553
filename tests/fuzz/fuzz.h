/* fuzz.h: support code for the fuzz targets.
 *
 * Each target is a separate libFuzzer program. Its LLVMFuzzerTestOneInput must accept any bytes
 * without a crash and without a failed FUZZ_CHECK. */
#ifndef TALLY_TESTS_FUZZ_FUZZ_H
#define TALLY_TESTS_FUZZ_FUZZ_H

#include "base/codec.h"

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

#define FUZZ_CHECK(condition)                                                                      \
	do {                                                                                       \
		if (!(condition)) {                                                                \
			fprintf(stderr, "%s:%d: %s does not hold\n", __FILE__, __LINE__,           \
				#condition);                                                       \
			abort();                                                                   \
		}                                                                                  \
	} while (0)

/* While this is true, every CRC32C is 0. Zeroed checksums are then valid, so the fuzzer can reach
 * the code after a checksum test. */
extern bool fuzz_weak_crc;

/* Returns this process's temporary directory, which starts empty. The directory is in memory if
 * /dev/shm is writable, and is removed at exit. */
const char *fuzz_folder(void);
/* Returns a path in the temporary directory. The string stays valid until the process ends. */
const char *fuzz_path(const char *name);
/* Removes a directory and all its contents. */
void fuzz_remove(const char *folder);
/* Creates a directory. */
void fuzz_make(const char *folder);
/* Creates or overwrites a file. */
void fuzz_write(const char *path, const void *data, size_t size);

#endif
