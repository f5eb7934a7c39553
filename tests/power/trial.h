/* trial.h: simulates a power cut after every event of a journal, or after a sample of the events.
 * Each cut produces disk images, and a node is started on each image.
 *
 * Each rename gets one more image, with all new names and none of the unsynced writes. A sample
 * could miss a file that is renamed before it is durable.
 *
 * The power is always cut after the last event too. A sync that is missing altogether may do harm
 * only late, as when the log has been trimmed, and a small sample could end before that. */
#ifndef TALLY_TESTS_POWER_TRIAL_H
#define TALLY_TESTS_POWER_TRIAL_H

#include "base/error.h"
#include "tests/power/verify.h"

struct trial {
	const struct journal *journal;
	/* The recorded directory before the journal began, or NULL if it was empty. */
	struct disk *base;
	const char *data;             /* The path of DATA, relative to the recorded directory. */
	const struct progress *start; /* The workload's progress before the journal began. */
	/* The maximum number of cuts, besides the one after the last event. The first events and
	 * those near name changes take priority. */
	uint32_t cuts_max;
	bool evenly; /* If true, no event takes priority. */
	/* The number of images per cut, besides the two with none and all of the uncertain
	 * changes. */
	uint32_t images;
	uint64_t seed;
};

struct trial_result {
	uint32_t cuts;
	uint32_t images;
	uint32_t partial; /* The number of images with a random part of the uncertain changes. */
	uint32_t failures;
	/* Describes the first failure: the cut, the image and the error. */
	char first[2 * ERROR_BYTES];
};

/* Runs the trial in parallel child processes. */
void trial_run(const struct trial *t, struct trial_result *out);

/* Writes one image with torn writes into the empty directory `dir`. The cut is at about `percent`
 * of the journal. Stores the workload's progress at the cut in `out`. The trial must have no
 * base. */
void trial_image(const struct trial *t, uint32_t percent, const char *dir, struct progress *out);

#endif
