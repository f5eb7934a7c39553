/* record.h: the format of the journal, which lists one daemon's changes to the files under DATA.
 *
 * record.c, which is preloaded into the daemon, writes the changes. The workload adds marks for its
 * operations. Both append whole records, so the records are in the order of events.
 *
 * A write is recorded after the call returns. A sync is recorded when it begins and when it
 * returns. The test kills the daemon only between calls (gate.h).
 *
 * The journal must be read on the machine that wrote it. Names are relative to DATA. A record is:
 *
 *	head (struct record_head) | name | name2 | data */
#ifndef TALLY_TESTS_POWER_RECORD_H
#define TALLY_TESTS_POWER_RECORD_H

#include <stdint.h>

#define RECORD_MAGIC 0x72777074u
#define RECORD_ENV_ROOT "TALLY_POWER_ROOT" /* The absolute path of DATA. */
#define RECORD_ENV_LOG "TALLY_POWER_LOG"
#define RECORD_ENV_GATE "TALLY_POWER_GATE" /* See gate.h. */

enum record_kind {
	RECORD_CREATE = 1, /* File `ino` is created as `name`. */
	RECORD_MKDIR,      /* Directory `ino` is created as `name`. */
	RECORD_WRITE,      /* Uses ino, offset and data. */
	RECORD_ZEROS,      /* Uses ino, offset and size. */
	RECORD_TRUNCATE,   /* Uses ino and size. */
	/* `ino` is a file or directory. `offset` is an id that the matching RECORD_SYNC_END
	 * repeats. */
	RECORD_SYNC_BEGIN,
	RECORD_SYNC_END,
	RECORD_RENAME, /* `name` becomes `name2`. `offset` has the flags of renameat2. */
	RECORD_UNLINK, /* `name`, a file or an empty directory, is removed. */
	RECORD_LINK,   /* `name2` becomes a hard link to `name`. */
	/* A mark of the workload: worker `ino` begins its operation number `offset`. */
	RECORD_BEGUN,
	RECORD_DONE, /* That operation has succeeded, and must survive from now on. */
	RECORD_SEEN  /* A reader on a mirror has seen the revision `offset`. */
};

struct record_head {
	uint32_t magic;
	uint32_t kind;
	uint64_t ino;
	uint64_t offset;
	uint64_t size;
	uint32_t name_size;
	uint32_t name2_size;
	uint64_t data_size;
};

#endif
