/* With TEST_ONLY=PATTERN, a test program runs only the tests whose names match that pattern. */
#include "tests/lib/cluster.h"

#include <stdlib.h>

__attribute__((constructor)) static void only_set_filter(void)
{
	cmocka_set_test_filter(getenv("TEST_ONLY"));
}
