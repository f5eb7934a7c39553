/* Computes CRC32C with Intel's ISA-L, which picks the fastest code for the processor. */
#include "base/crc32c.h"

#include <isa-l/crc.h>
#include <limits.h>

uint32_t crc32c(uint32_t crc, const void *data, size_t size)
{
	/* ISA-L only reads the bytes, so dropping const is safe. It takes an int as length and does
	 * not invert the CRC, so the loop splits the input and inverts. */
	unsigned char *bytes = (unsigned char *)data;

	while (size > 0) {
		size_t part = size < INT_MAX / 2 ? size : INT_MAX / 2;
		crc = ~crc32_iscsi(bytes, (int)part, ~crc);
		bytes += part;
		size -= part;
	}
	return crc;
}
