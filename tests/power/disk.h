/* disk.h: models the states in which a power cut can leave the disk of a recorded daemon.
 *
 * The caller feeds in the events of the journal (record.h) in order. A change that a sync has
 * covered is certain. An image holds none, all, a prefix or any subset of the uncertain changes.
 *
 * A subset of the writes consists of any 512-byte sectors or 4096-byte pages. Names may have been
 * created, renamed or removed since their directory's last sync. A subset of those changes is any
 * that can be applied in order. A file's content and its name become durable independently. */
#ifndef TALLY_TESTS_POWER_DISK_H
#define TALLY_TESTS_POWER_DISK_H

#include "tests/power/record.h"

#include <stdbool.h>
#include <stddef.h>

struct event {
	enum record_kind kind;
	uint64_t ino;
	uint64_t offset;
	uint64_t size; /* For a write, this is the size of `data`. */
	char name[128];
	char name2[128];
	const uint8_t *data; /* Points into the journal's memory. */
};

struct journal {
	uint8_t *bytes;
	struct event *events;
	uint32_t count;
};

/* Reads the whole file. Aborts if the file is not a journal. */
void journal_load(struct journal *j, const char *file);
void journal_free(struct journal *j);

struct disk;

/* Creates a disk that is empty if `dir` is NULL. Otherwise it is a copy of `dir`, including inode
 * numbers. All initial content is certain. */
struct disk *disk_new(const char *dir);
void disk_free(struct disk *d);
/* Feeds in one event. `number` is its position in the journal, and must increase. Events of the
 * workload are ignored. */
void disk_feed(struct disk *d, const struct event *e, uint32_t number);
/* Returns the number of writes and name changes that are uncertain now. */
uint32_t disk_uncertain(const struct disk *d);

enum disk_part { DISK_NONE, DISK_ALL, DISK_FIRST, DISK_SECTORS, DISK_PAGES };

/* Selects one of the possible images. */
struct disk_choice {
	enum disk_part writes;
	enum disk_part names; /* DISK_SECTORS and DISK_PAGES both select a random subset. */
	uint32_t percent;     /* The share of the pieces that a random subset keeps. */
	uint64_t seed;
};

/* Writes the image into the directory `dir`, which must be empty. */
void disk_image(const struct disk *d, const struct disk_choice *choice, const char *dir);

#endif
