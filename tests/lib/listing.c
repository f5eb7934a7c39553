/* Stalls getdents(2) in a page fault, with userfaultfd(2). */
#include "tests/lib/listing.h"

#include "tests/lib/cluster.h"
#include "tests/lib/run.h"

#include <dirent.h>
#include <fcntl.h>
#include <linux/userfaultfd.h>
#include <poll.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

static void *listing_run(void *arg)
{
	struct listing *l = arg;

	getdents64(l->directory, l->page, (size_t)getpagesize());
	return NULL;
}

void listing_stall(struct listing *l, const char *directory)
{
	size_t size = (size_t)getpagesize();
	struct uffdio_api api = {.api = UFFD_API};
	int faults = (int)syscall(SYS_userfaultfd, O_CLOEXEC | O_NONBLOCK);

	if (faults < 0) {
		note("userfaultfd(2) is not available");
		skip();
	}
	l->page = mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
	struct uffdio_register range = {.range = {(uintptr_t)l->page, size},
					.mode = UFFDIO_REGISTER_MODE_MISSING};
	assert_int_equal(ioctl(faults, UFFDIO_API, &api), 0);
	assert_int_equal(ioctl(faults, UFFDIO_REGISTER, &range), 0);
	l->directory = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	assert_int_equal(pthread_create(&l->thread, NULL, listing_run, l), 0);
	l->faults = faults;
	assert_int_equal(poll(&(struct pollfd){.fd = faults, .events = POLLIN}, 1, CLUSTER_WAIT_MS),
			 1);
}

void listing_end(struct listing *l)
{
	if (l->faults < 0)
		return;
	close(l->faults);
	l->faults = -1;
	pthread_join(l->thread, NULL);
	close(l->directory);
	munmap(l->page, (size_t)getpagesize());
}
