/* wal_fixture.h: a log in a folder of its own, for the tests of the log. */
#ifndef TALLY_TESTS_WAL_FIXTURE_H
#define TALLY_TESTS_WAL_FIXTURE_H

#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <setjmp.h>
#include <cmocka.h>

#include "raft/wal.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define CLUSTER 0xc1u
#define NODE 0x11u
#define SMALL_SEGMENT 16384u

struct fixture {
	char dir[256];
	char why[1024];
	struct wal *wal;
	uint32_t segment_bytes;
};

int fixture_open(struct fixture *f, uint64_t cluster, uint64_t node);
void fixture_must_open(struct fixture *f);
void fixture_close(struct fixture *f);
void fixture_reopen(struct fixture *f);
int fixture_setup(void **state);

/* The names of the log's segments in order; gives their count. */
int fixture_segments(const struct fixture *f, char names[][64], int names_max);
int fixture_teardown(void **state);

/* An entry whose data tells its index and term: `size` bytes of it. */
struct raft_entry fixture_entry(uint64_t index, uint64_t term, uint8_t *room, uint32_t size);
void fixture_save(struct fixture *f, uint64_t index, uint64_t term, uint32_t size);

struct expected {
	uint64_t next;
	uint64_t term;
	uint64_t count;
};

int fixture_check_entry(void *ctx, const struct raft_entry *entry);

/* Reads lo..hi-1 and checks that all of it is there, of `term` (0: any). */
void fixture_must_read(struct fixture *f, uint64_t lo, uint64_t hi, uint64_t term);

#endif
