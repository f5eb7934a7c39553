/* test_apply_store.h: a store of its own for each test, and commands applied to it. For tests/unit/test_apply*.c and test_session.c. */
#ifndef TALLY_TESTS_UNIT_TEST_APPLY_STORE_H
#define TALLY_TESTS_UNIT_TEST_APPLY_STORE_H

#include "store/apply.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define ORIGIN 1u
#define SECOND INT64_C(1000000000)

struct world {
	char dir[256];
	struct mvcc *m;
	struct apply *a;
	uint64_t index;
	uint64_t epoch;
	uint64_t sequence;
	uint32_t uid;
	uint32_t gid;
	struct apply_outcome out; /* of the last command */
};

struct span text(const char *s);
void world_open(struct world *w);
void world_make(struct world *w);
void world_restart(struct world *w);
void world_end(struct world *w);
int setup(void **state);
int teardown(void **state);

/* Applies a log entry as it is. */
void apply_bytes(struct world *w, struct span bytes);

/* Applies a command under the next identity; the error. */
int run(struct world *w, struct command c);

/* The same of one that cuts nothing. */
int run_uncut(struct world *w, struct command c);

#define RUN(w, ...) run_uncut((w), (struct command){__VA_ARGS__})

int put(struct world *w, const char *key, const char *value);
int make_dir(struct world *w, const char *key);
int rename_flags(struct world *w, const char *from, const char *to, uint32_t flags);

/* One range written by key. */
int write_at(struct world *w, const char *key, uint32_t flags, uint64_t offset, const char *data);

/* The record of a key without its spans; fails the test if it is not there. */
struct record stat_of(struct world *w, const char *key);
bool is_there(struct world *w, const char *key);

/* A file's bytes at a revision, malloc'ed, a zero after them. */
char *content_at(struct world *w, const char *key, uint64_t revision, size_t *size);
void assert_content(struct world *w, const char *key, const char *expected);

#endif
