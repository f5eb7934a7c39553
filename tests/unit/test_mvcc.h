/* A store in a temporary directory, and the few commands that the stories of test_mvcc*.c are made of. */
#ifndef TALLY_TESTS_UNIT_TEST_MVCC_H
#define TALLY_TESTS_UNIT_TEST_MVCC_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "store/mvcc/mvcc.h"
#include "tests/lib/intern.h"

#define CLUSTER 0xc0ffee

struct fixture {
	char dir[256];
	struct mvcc *m;
	uint64_t index;
	int64_t now;
};

struct span text(const char *s);
int store_try(struct fixture *f, uint64_t cluster, char *why, size_t why_size);
void store_start(struct fixture *f);
void store_restart(struct fixture *f);
int fixture_setup(void **state);
void store_remove(const struct fixture *f);
int fixture_teardown(void **state);
void begin(struct fixture *f);
uint64_t end(struct fixture *f);

/* Within a command: makes or changes a key as apply would. */
void put(struct fixture *f, const char *key, uint32_t mode, const void *data, size_t size);

/* Whole commands. */
uint64_t put_file(struct fixture *f, const char *key, const char *content);
uint64_t put_dir(struct fixture *f, const char *key);
uint64_t delete_key(struct fixture *f, const char *key);

/* A touch, as a directory gets when a child comes or goes. */
uint64_t touch_dir(struct fixture *f, const char *key, uint32_t nlink);

/* Returns the file's content at a revision, or the name of an error. */
const char *content(struct fixture *f, const char *key, uint64_t rev);

/* The names in a directory, each followed by a blank. */
const char *names(struct fixture *f, const char *dir, uint64_t rev);

#endif
