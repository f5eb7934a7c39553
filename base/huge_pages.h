/* huge_pages.h: asks Linux for transparent huge pages under a large buffer. */
#ifndef TALLY_BASE_HUGE_PAGES_H
#define TALLY_BASE_HUGE_PAGES_H

#include <stddef.h>

/* Advises the kernel that the allocation will be filled from its start, so that one page fault can
 * map 2 MiB. Allocations below 8 MiB are left alone. The call cannot fail. */
void huge_pages_advise(void *memory, size_t size);

#endif
