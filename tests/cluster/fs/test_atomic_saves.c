/* Tests the ordinary ways to save a file. Each makes one revision, which other machines see as soon
 * as the program has ended. The table names the ways that make more revisions.
 *
 * The first of two nodes runs each shell command of the table, and the second reads the file. A
 * save is "whole" if it makes one revision, so that no version has only a part of the content. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"

#include <sched.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define WHOLE "a\nb\n"
#define PYTHON "python3 -S -c 'import os, subprocess as s, sys; f = sys.argv[1]; "

struct way {
	const char *needs;  /* a program that may be missing, or NULL */
	const char *script; /* writes WHOLE to $f. $g is a script that prints WHOLE. */
	/* When the save is whole. WITHOUT_PIDS: only if the daemon can't see process IDs. */
	enum { ALWAYS, WITHOUT_PIDS, NEVER } whole;
};

static const struct way ways[] = {
	{NULL, "cp $src $f", ALWAYS},
	{NULL, "$g | tee $f >/dev/null", ALWAYS},
	{NULL, "dd if=$src of=$f bs=2", ALWAYS},
	{NULL, "printf 'a\\nb\\n' > $f", ALWAYS},
	{NULL, "$g | cat > $f", ALWAYS},
	{NULL, "cat > $f <<E\na\nb\nE", ALWAYS},
	{NULL, "{ /bin/echo a; /bin/echo b; } > $f", ALWAYS},
	{NULL, "{ echo a; echo x >&2; echo b; } > $f", ALWAYS},
	{NULL, "{ echo a; sync $f; flock -s $f true; cat $f >&2; echo b; } > $f", ALWAYS},
	{NULL, "( echo a; ( true >/dev/null ); echo b ) > $f", ALWAYS},
	{NULL, "for x in a b; do echo $x; true >/dev/null; done > $f", ALWAYS},
	{NULL, "$g > $f", ALWAYS},
	{NULL, "$g > $f & wait", ALWAYS},
	{NULL, "flock $f.lock $g > $f", ALWAYS},
	{NULL, "exec > $f; echo a; echo x >&2; echo b", ALWAYS},
	{NULL, "exec 4> $f; echo a >&4; echo b >&4; exec 4>&-", ALWAYS},
	{NULL, "unshare -pf $g > $f", ALWAYS},
	{NULL, "unshare -pf sh -c \"$g > $f\"", ALWAYS},
	{"bash", "bash -c \"bash $g > $f; true\"", ALWAYS},
	{"bash", "bash -c \"{ echo a; echo x >&2; echo b; } > $f\"", ALWAYS},
	{"busybox", "busybox sh -c \"busybox sh $g > $f\"", ALWAYS},
	{"zsh", "zsh -c \"zsh $g > $f; true\"", ALWAYS},
	{"make",
	 "printf 'all:\\n\\t@echo a\\n\\t@echo x >&2; echo b\\n' | MAKEFLAGS= make -s -f - > $f",
	 ALWAYS},
	{"perl", "perl -e 'open STDOUT, \">\", $ARGV[0]; system $ARGV[1]' $f $g", ALWAYS},
	{"python3", PYTHON "o = open(f, \"w\"); o.write(\"a\\nb\\n\"); o.close()' $f", ALWAYS},
	{"python3", PYTHON "o = open(f, \"w\"); s.run(sys.argv[2], stdout=o); o.close()' $f $g",
	 ALWAYS},
	{"python3",
	 PYTHON "o = open(f, \"w\"); p = s.Popen([\"sh\", \"-c\", \"read x; echo a; echo >&2; echo "
		"b\"], stdin=-1, stdout=o);"
		"o.close(); p.communicate(b\"\\n\")' $f",
	 ALWAYS},
	/* The first close comes from a child, after a write. */
	{"python3",
	 PYTHON "o = open(f, \"wb\", 0); o.write(b\"a\\n\"); s.run(\"true\"); o.write(b\"b\\n\"); "
		"o.close()' $f",
	 ALWAYS},
	/* The first close comes after a write, so it looks like a plain open, write and close.
	 * Without process IDs, no close counts as the last one. */
	{NULL, "exec 3> $f; echo a >&3; echo b >&3; exec 3>&-", WITHOUT_PIDS},
	{"python3",
	 PYTHON "o = os.open(f, 577); os.write(o, b\"a\\n\"); os.close(os.dup(o)); os.write(o, "
		"b\"b\\n\"); os.close(o)' $f",
	 WITHOUT_PIDS},
	/* Appends are never held. */
	{NULL, "rm -f $f; { echo a; echo x >&2; echo b; } >> $f", NEVER},
};

static bool is_installed(const char *program)
{
	struct run_result r;
	run_shell(&r, "command -v %s", program);
	bool found = r.status == 0;
	run_result_free(&r);
	return found;
}

/* Returns how many revisions of the file are neither the old content nor the whole new one. Sets
 * *whole to the number of revisions with the whole new content. NAME@ lists a file's revisions. */
static int count_partial(const char *name, int *whole)
{
	char names[1024], *rest;
	int partial = 0;

	dir_names(path("%s@", name), names, sizeof(names));
	*whole = 0;
	for (char *at = strtok_r(names, " ", &rest); at; at = strtok_r(NULL, " ", &rest)) {
		const char *version = path("%s@/%s", name, at);
		*whole += file_is(version, WHOLE);
		partial += !file_is(version, WHOLE) && !file_is(version, "old\n") &&
			   access(version, F_OK) == 0;
	}
	return partial;
}

/* Saves a file on node 0 with ways[i], and checks its content and revisions on node 1. `is_new`
 * means that the file does not exist yet, and `pids` that the daemon can see its callers' process
 * IDs. */
static void assert_way_matches_table(struct cluster *c, size_t i, bool is_new, bool serial,
				     bool pids)
{
	const struct way *w = &ways[i];
	const char *here = path("%s/f%zu", c->nodes[0].mount, i),
		   *there = path("%s/f%zu", c->nodes[1].mount, i);
	struct run_result r;
	int whole;

	/* The reader reads the old file first, so that its kernel caches whatever the mount
	 * allows. */
	if (!is_new) {
		assert_int_equal(file_write(here, "old\n"), 0);
		assert_true(serial || file_is(there, "old\n"));
	}
	run_shell(&r, "f=%s g=%s/generate src=%s/source; %s", here, c->dir, c->dir, w->script);
	if (r.status != 0)
		cluster_fail("`%s` ends with %d: %s", w->script, r.status, r.err);
	run_result_free(&r);
	if (serial)
		cluster_settle(c);
	if (!file_is(there, WHOLE))
		cluster_fail("after `%s`, another machine does not read the new file", w->script);
	bool is_whole = count_partial(there, &whole) == 0 && whole == 1;
	if (is_whole != (w->whole == ALWAYS || (w->whole == WITHOUT_PIDS && !pids)))
		cluster_fail("`%s` is %s, unlike the table says", w->script,
			     is_whole ? "whole" : "not whole");
}

struct variant {
	bool first_is_new; /* The ways alternate between a new file and an existing one. */
	bool serial;
	bool hidden_pids;
};

static void assert_each_way_to_save_is_atomic(struct cluster *c, struct variant v)
{
	const char *generate = path("%s/generate", c->dir);

	assert_int_equal(file_write(path("%s/source", c->dir), WHOLE), 0);
	assert_int_equal(
		file_write(
			generate,
			"#!/bin/sh\ncommand -v sed >/dev/null\necho a\necho nearly >&2\necho b\n"),
		0);
	assert_int_equal(chmod(generate, 0755), 0);
	for (size_t i = 0; i < sizeof(ways) / sizeof(ways[0]); i++)
		if (!ways[i].needs || is_installed(ways[i].needs))
			assert_way_matches_table(c, i, (i + v.first_is_new) % 2, v.serial,
						 !v.hidden_pids);
}

static void common_saves_make_one_revision_on_linearizable_mounts(void **state)
{
	(void)state;
	assert_each_way_to_save_is_atomic(cluster_up(2, "timeout=20s"),
					  (struct variant){.first_is_new = false});
}

static void common_saves_make_one_revision_on_leased_mounts(void **state)
{
	(void)state;
	assert_each_way_to_save_is_atomic(cluster_up(2, "timeout=20s,consistency=leased"),
					  (struct variant){.first_is_new = true});
}

static void common_saves_make_one_revision_on_serial_mounts(void **state)
{
	(void)state;
	assert_each_way_to_save_is_atomic(cluster_up(2, "timeout=20s,consistency=serial"),
					  (struct variant){.serial = true});
}

/* Only the writing node's daemon starts in a new PID namespace. The kernel reports process ID 0 for
 * all callers outside the daemon's PID namespace. */
static void common_saves_make_one_revision_across_pid_namespaces(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(2, "timeout=20s");
	int own = open("/proc/self/ns/pid", O_RDONLY | O_CLOEXEC);
	assert_int_equal(unshare(CLONE_NEWPID), 0);
	node_spawn(c, /*node=*/0);
	assert_int_equal(setns(own, CLONE_NEWPID), 0);
	close(own);
	node_spawn(c, 1);
	node_await_mount(c, /*node=*/0);
	node_await_mount(c, 1);
	cluster_leader(c);
	assert_each_way_to_save_is_atomic(
		c, (struct variant){.first_is_new = true, .hidden_pids = true});
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(common_saves_make_one_revision_on_linearizable_mounts,
					  cluster_teardown),
		cmocka_unit_test_teardown(common_saves_make_one_revision_on_leased_mounts,
					  cluster_teardown),
		cmocka_unit_test_teardown(common_saves_make_one_revision_on_serial_mounts,
					  cluster_teardown),
		cmocka_unit_test_teardown(common_saves_make_one_revision_across_pid_namespaces,
					  cluster_teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
