/* stage.c: implements the functions that stage.h describes. */
#include "tests/cluster/model/stage.h"
#include "base/assertion.h"

#include <poll.h>
#include <stdlib.h>
#include <sys/mman.h>

struct stage *stage;

void stage_reset(void)
{
	if (stage)
		munmap(stage, sizeof(*stage));
	stage = mmap(NULL, sizeof(*stage), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1,
		     0);
	ASSERT(stage != MAP_FAILED);
}

void pick_seed(unsigned seed)
{
	srandom(seed);
}

int pick(int count)
{
	return (int)(random() % count);
}

void nap_ms(int ms)
{
	poll(NULL, 0, ms);
}
