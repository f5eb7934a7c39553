/* quantity.h: parses the sizes in command-line options. */
#ifndef TALLY_CMD_LIB_QUANTITY_H
#define TALLY_CMD_LIB_QUANTITY_H

#include <stdint.h>

/* Parses a size such as 64M, 8g, 1.5Gi or 8GiB. All units are powers of 1024. Returns 0, -EINVAL or
 * -ERANGE. */
int quantity_size(const char *text, uint64_t *bytes);
/* Returns why a refused text such as 8GB is ambiguous, after ": ", or else an empty string. */
const char *quantity_size_advice(const char *text);
/* quantity_size_text returns `text` with a size such as 512B, 64G, or 1.5M (a decimal below 10). */
#define QUANTITY_TEXT_BYTES 16
const char *quantity_size_text(uint64_t bytes, char text[QUANTITY_TEXT_BYTES]);

#endif
