/* listing.h: holds the kernel's lock of a directory, with a listing that does not end. */
#ifndef TALLY_TESTS_LIB_LISTING_H
#define TALLY_TESTS_LIB_LISTING_H

#include <pthread.h>

struct listing {
	int faults; /* The userfaultfd, or -1. Closing it lets the listing go on. */
	int directory;
	void *page;
	pthread_t thread;
};

/* Returns once the listing holds the lock. Skips the test if userfaultfd(2) is not available. */
void listing_stall(struct listing *l, const char *directory);
/* Ends the listing. Does nothing if l->faults is -1. */
void listing_end(struct listing *l);

#endif
