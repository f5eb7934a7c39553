/* The stand-in for the one function of tests/lib/features.h that every cluster test links. */
#include "tests/lib/features.h"

void end_keeper(const char *data)
{
	(void)data;
}
