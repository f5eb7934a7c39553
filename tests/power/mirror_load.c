/* Implements mirror_load.h. */
#include "tests/power/mirror_load.h"

#include "base/crc32c.h"
#include "tests/lib/files.h"
#include "tests/lib/mirrors.h"
#include "tests/lib/script.h"
#include "tests/power/record.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#define READER_PAUSE_NS 200000

static const char *const files[] = {"web/small", "web/big",      "web/moved",
				    "web/t/few", "web/t/blocks", "web/t/pages"};

/* Each step changes the mirror's files. The directory db is outside its paths. */
static const char *const steps[] = {
	"mkdir -p web db; head -c 100000 /dev/urandom >web/big",
	"date +%N >web/small",
	/* One revision brings three files, and takes several answers of the feed. */
	"mkdir db/t; date +%N >db/t/few; head -c 40000 /dev/urandom >db/t/blocks;"
	"head -c 400000 /dev/urandom >db/t/pages; mv db/t web/",
	"date +%N | dd of=web/big bs=1 seek=50000 conv=notrunc status=none",
	"truncate -s 40000 web/big; truncate -s 120000 web/big; mv web/big web/moved",
	"mv web/t db/; rm -r db/t web/small",
	/* These changes share a sector of the journal, and the store is not flushed for them. */
	"echo one >web/small",
	"echo two >>web/small",
};

uint32_t mirror_load_checksum(void *(*load)(void *ctx, const char *key, size_t *size), void *ctx)
{
	uint32_t crc = 0;
	for (size_t i = 0; i < sizeof(files) / sizeof(files[0]); i++) {
		size_t size;
		void *content = load(ctx, files[i], &size);
		if (content)
			crc = crc32c(crc32c(crc, files[i], strlen(files[i])), content, size);
		free(content);
	}
	return crc;
}

static void *load_from_member(void *ctx, const char *key, size_t *size)
{
	const struct mirror_load *l = ctx;
	return file_load(path("%s/" MIRROR_LOAD_PATH "@%" PRIu64 "%s", l->cluster->nodes[0].mount,
			      l->revision, strchr(key, '/')),
			 size);
}

void mirror_load_change(struct mirror_load *l, const char *script)
{
	/* The last command makes no revision, but waits for all earlier ones. */
	assert_script_succeeds(l->cluster,
			       formatted("cd $m1; %s; sync .; ctl1 status --health", script));
	const uint64_t newest = node_status_number(l->cluster, 0, "revision");
	assert_true(newest < MIRROR_LOAD_REVISIONS_MAX);
	while (l->revision < newest) {
		l->revision++;
		l->checksums[l->revision] = mirror_load_checksum(load_from_member, l);
	}
}

void mirror_load_run(struct mirror_load *l, uint32_t count, enum load_pace pace)
{
	for (uint32_t i = 0; i < count; i++) {
		mirror_load_change(l, steps[l->steps++ % (sizeof(steps) / sizeof(steps[0]))]);
		if (pace == AWAIT_MIRROR_AFTER_EACH)
			mirror_sync(l->cluster, 1);
	}
}

static void *read_revisions(void *ctx)
{
	struct mirror_load *l = ctx;
	struct record_head mark = {.magic = RECORD_MAGIC, .kind = RECORD_SEEN};
	char text[32];

	for (; l->reads; nanosleep(&(struct timespec){.tv_nsec = READER_PAUSE_NS}, NULL)) {
		if (!node_status_field(l->cluster, 1, "revision", text, sizeof(text)) ||
		    strtoull(text, NULL, 10) <= mark.offset)
			continue;
		mark.offset = strtoull(text, NULL, 10);
		if (write(l->log_fd, &mark, sizeof(mark)) != sizeof(mark))
			abort();
	}
	return NULL;
}

void mirror_load_start_reader(struct mirror_load *l)
{
	l->reads = true;
	assert_int_equal(pthread_create(&l->reader, NULL, read_revisions, l), 0);
}

void mirror_load_end_reader(struct mirror_load *l)
{
	if (atomic_exchange(&l->reads, false))
		pthread_join(l->reader, NULL);
}
