/* crc32c.h: the Castagnoli CRC (RFC 3720, appendix B.4), which protects network frames, log records
 * and stored blocks. */
#ifndef TALLY_BASE_CRC32C_H
#define TALLY_BASE_CRC32C_H

#include <stddef.h>
#include <stdint.h>

/* Returns the CRC of `size` bytes. Pass 0 as `crc` to start, or an earlier result to continue. For
 * example, crc32c(0, "123456789", 9) is 0xe3069283. Any thread may call this function. */
uint32_t crc32c(uint32_t crc, const void *data, size_t size);

#endif
