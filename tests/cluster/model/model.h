/* model.h: judges the history of a round by the guarantees of docs/semantics.md, and reports
 * to verdict.h.
 *
 * The model knows only what programs can know: their calls, the results, and the faults. A call
 * takes effect at some time between its begin and its end. A call that failed may take effect at
 * any later time, or never. So a slow machine can hide a fault, but can't cause a report.
 *
 * The model expects what a local disk would give. So a close at the end of a process counts as a
 * success, unless a program that had looked could have got an error (model_errors.c). */
#ifndef TALLY_TESTS_CLUSTER_MODEL_MODEL_H
#define TALLY_TESTS_CLUSTER_MODEL_MODEL_H

#include "tests/cluster/model/verdict.h"

/* Judges the whole history. All programs must have ended. */
void model_check(void);

/* --- for the parts of the model --- */

/* The opens, listings and replacements of one file, in the order of their numbers. */
struct uses {
	const struct call *const *calls;
	int count;
};

/* What a read, a listing or a failed open has found. */
struct sight {
	const struct call *call;
	double begin; /* The time from which on the call must be up to date. */
	bool absent;  /* True if the file did not exist. Otherwise the call has its pieces. */
};

/* Returns true and fills `s` if this open or listing has found something that can be judged. */
bool model_sight(const struct call *use, struct sight *s);
/* Returns the stop or kill that took the daemon away from this open file, or NULL. */
const struct call *model_daemon_end(const struct call *open);
/* Returns the time by which the writes through this open file were acknowledged, or INFINITY. */
double model_acknowledged(const struct call *open);
/* Returns the first fault of this type that overlaps the time, or NULL. Each machine matches -1. */
const struct call *model_fault_during(enum op fault, int machine, double begin, double end);
/* Returns the write to this file that made a piece, or NULL if there is none. */
const struct call *model_write_of(const struct piece *p, struct file file);
/* Returns true if a change of another machine than that of `open` may have landed in this time. */
bool model_has_rival(struct uses file, const struct call *open, double begin, double end);
/* Reports that a sight lacks the save of `open`. `stale` is the older save that it shows, or
 * NULL. */
void model_save_missed(const struct sight *s, const struct call *open, const struct call *stale);

/* Returns true if a close of this open file may fail, so that its bytes may be dropped. */
bool model_may_lose(const struct call *open); /* model_errors.c */
void model_check_error(const struct call *c); /* model_errors.c */
void model_check_temporary(struct uses file); /* model_content.c */
void model_check_content(struct uses file);   /* model_content.c */
void model_check_log(struct uses file);       /* model_log.c */
void model_check_creators(struct uses file);  /* model_winners.c */
void model_check_locks(struct uses file);     /* model_winners.c */
void model_check_directories(void);           /* model_directories.c */
/* Returns a rename that overlaps this time, or NULL. */
const struct call *model_rename_during(double begin, double end);

#endif
