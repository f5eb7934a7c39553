/* Tests a service that keeps an SQLite database in the mount, in both journal modes. The service
 * moves between three machines under faults, and lives through outages. No commit that sqlite3 has
 * acknowledged may be lost. SQLITE_MOVES sets the number of moves in each mode (4 by default), and
 * SEED the random choices. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/netns.h"
#include "tests/lib/run.h"

#include <pthread.h>
#include <signal.h>
#include <spawn.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define OPTIONS "lock_ttl=1s,timeout=1s,keep_mount=60s,heartbeat=40ms,election=200ms"
#define OUTAGE_S 1.5 /* This is longer than lock_ttl= and timeout=. */
#define PACE_MS 10   /* The pause between two transactions. */
#define COMMITS_MAX 1000000u

/* Each transaction adds a numbered row, and counts it in `total`. Some also rewrite `filler`. That
 * overflows SQLite's cache, so pages reach the files before the commit. */
#define SCHEMA                                                                                     \
	"create table t(n integer primary key, data); create index by_data on t(data);"            \
	"create table total(n); insert into total values (0);"                                     \
	"create table filler as select randomblob(3000) data from generate_series(1, 12);"
#define SETTINGS "pragma synchronous = full; pragma cache_size = 4;"
#define SPILL "update filler set data = randomblob(3000);"

enum place { NOWHERE, BETWEEN_TRANSACTIONS, IN_TRANSACTION };
enum fault { CUT_LINK, PAUSE_DAEMON, KILL_DAEMON, KILL_SERVICE, FAULTS };

/* An instance of the service is a process of sqlite3, and a thread that sends it transactions. */
struct instance {
	int node, pid, socket;
	FILE *answers;
	pthread_t thread;
	const char *open;    /* This command opens the database. */
	atomic_bool reopens; /* If true, a failure makes the instance open the file again. */
	atomic_bool ends;    /* Tells the thread to close the database, and to return. */
	atomic_int hold_at, held_at; /* The thread is to wait at this place, and does wait there. */
	atomic_uint commits, failures;
	char error[256]; /* This is the last error message. */
};

static struct cluster *c;
static struct instance instances[2];
static atomic_uint last_number;
static atomic_bool acknowledged[COMMITS_MAX];
static unsigned seed;

static unsigned number_from(const char *variable, unsigned otherwise)
{
	const char *text = getenv(variable);
	return text ? (unsigned)strtoul(text, NULL, 10) : otherwise;
}

static unsigned random_below(unsigned count)
{
	return (unsigned)rand_r(&seed) % count;
}

static void pass_time(unsigned ms)
{
	nanosleep(&(struct timespec){.tv_nsec = ms * 1000000L}, NULL);
}

static const char *database(int node)
{
	return path("%s/app/db", c->nodes[node].mount);
}

/* --- The service --- */

/* Returns true if all of `sql` has succeeded. sqlite3 skips the rest of a line after an error. */
static bool execute(struct instance *s, const char *sql)
{
	char line[512];
	bool done = false;
	int size = snprintf(line, sizeof(line), "%s select 'done';\n.print end\n", sql);

	if (send(s->socket, line, (size_t)size, MSG_NOSIGNAL) != size)
		return false;
	while (fgets(line, sizeof(line), s->answers) && strcmp(line, "end\n") != 0)
		if (strcmp(line, "done\n") == 0)
			done = true;
		else if (!strstr(line, "cannot rollback"))
			snprintf(s->error, sizeof(s->error), "%.255s", line);
	return done;
}

static void wait_if_held(struct instance *s, enum place place)
{
	while (s->hold_at == (int)place && !s->ends) {
		s->held_at = (int)place;
		pass_time(1);
	}
	s->held_at = NOWHERE;
}

/* Runs one transaction with the next number, and records whether sqlite3 has acknowledged it. Every
 * third one spills. */
static bool commit_one(struct instance *s)
{
	char sql[256];
	unsigned n = ++last_number;

	snprintf(sql, sizeof(sql), "begin immediate; insert into t values (%u, randomblob(200));%s",
		 n, n % 3 ? "" : SPILL);
	if (n >= COMMITS_MAX || !execute(s, sql))
		return false;
	wait_if_held(s, IN_TRANSACTION);
	return acknowledged[n] = execute(s, "update total set n = n + 1; commit;");
}

static void *instance_run(void *arg)
{
	struct instance *s = arg;

	for (bool open = false; !s->ends; pass_time(PACE_MS)) {
		wait_if_held(s, BETWEEN_TRANSACTIONS);
		open = open || execute(s, s->open);
		if (open && commit_one(s)) {
			s->commits++;
			continue;
		}
		execute(s, "rollback;");
		open = open && !s->reopens;
		s->failures++;
	}
	shutdown(s->socket, SHUT_WR);
	return NULL;
}

static void instance_start(struct instance *s, int node)
{
	char *argv[] = {(char *)"sqlite3", NULL};
	posix_spawn_file_actions_t actions;
	int ends[2];

	assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends), 0);
	*s = (struct instance){.node = node, .socket = ends[0], .reopens = true};
	s->answers = fdopen(ends[0], "r");
	/* If `.open` fails, sqlite3 continues with an empty database in memory. */
	s->open = formatted(".open %s\n" SETTINGS "select 1 from total where 0;", database(node));
	posix_spawn_file_actions_init(&actions);
	for (int fd = 0; fd < 3; fd++)
		posix_spawn_file_actions_adddup2(&actions, ends[1], fd);
	assert_int_equal(posix_spawnp(&s->pid, argv[0], &actions, NULL, argv, environ), 0);
	posix_spawn_file_actions_destroy(&actions);
	close(ends[1]);
	assert_int_equal(pthread_create(&s->thread, NULL, instance_run, s), 0);
}

/* Lets sqlite3 close the database and exit, unless it was killed. Returns false if it hangs. */
static bool instance_end(struct instance *s)
{
	int status;

	s->ends = true;
	if (!await_child_exit(s->pid, CLUSTER_WAIT_MS, &status))
		return false;
	pthread_join(s->thread, NULL);
	fclose(s->answers);
	s->pid = 0;
	return true;
}

static int teardown(void **state)
{
	for (int i = 0; i < 2; i++)
		if (instances[i].pid)
			kill(instances[i].pid, SIGKILL);
	int bad = cluster_teardown(state);
	for (int i = 0; i < 2; i++)
		if (instances[i].pid && !instance_end(&instances[i]))
			bad = -1;
	return bad;
}

/* --- Waiting and checking --- */

/* The counts that an instance must reach. An attempt is a commit or a failure. */
struct goal {
	const struct instance *s;
	unsigned commits, failures, attempts;
};

static bool is_reached(void *ctx)
{
	const struct goal *g = ctx;
	return g->s->commits >= g->commits && g->s->failures >= g->failures &&
	       g->s->commits + g->s->failures >= g->attempts;
}

static void await(struct goal g, const char *what)
{
	if (!wait_until(is_reached, &g, CLUSTER_WAIT_MS))
		cluster_fail(
			"the service on n%d does not %s; %u commits, %u failures, the last: %s",
			g.s->node + 1, what, g.s->commits, g.s->failures, g.s->error);
}

static void await_commits(const struct instance *s, unsigned more)
{
	await((struct goal){s, .commits = s->commits + more}, "commit");
}

static bool is_held(void *ctx)
{
	const struct instance *s = ctx;
	return s->held_at == s->hold_at;
}

/* Makes the instance wait at `place`, and returns once it does. NOWHERE lets it run. */
static void hold(struct instance *s, enum place place)
{
	s->hold_at = (int)place;
	if (!wait_until(is_held, s, CLUSTER_WAIT_MS))
		cluster_fail("the service on n%d is stuck: %s", s->node + 1, s->error);
}

static bool answers(void *ctx)
{
	struct stat st;
	return stat(ctx, &st) == 0;
}

static void await_machines(void)
{
	for (int i = 0; i < c->count; i++)
		if (!wait_until(answers, (void *)database(i), CLUSTER_WAIT_MS))
			cluster_fail("n%d does not come back", i + 1);
}

/* Runs `sql` in a new process. Its output must begin with `expected`. The caller frees `r`. */
static void query(struct run_result *r, int node, const char *sql, const char *expected)
{
	const char *argv[] = {"sqlite3", "-cmd", ".timeout 10000", database(node), sql, NULL};

	run_command(r, argv, NULL, 0, CLUSTER_WAIT_MS);
	if (r->status != 0 || strncmp(r->out, expected, strlen(expected)) != 0)
		cluster_fail("on n%d, `%s` ends with %d, and says: %.300s%s", node + 1, sql,
			     r->status, r->out, r->err);
}

static void assert_query(int node, const char *sql, const char *expected)
{
	struct run_result r;

	query(&r, node, sql, expected);
	run_result_free(&r);
}

/* The database must be sound, and have whole transactions and all acknowledged ones. No instance
 * may commit meanwhile. Returns the number of acknowledged commits. */
static unsigned assert_database_is_complete(int node)
{
	struct run_result r;
	unsigned count = 0, row = 0;

	query(&r, node,
	      "pragma integrity_check; select n - (select count(*) from t) from total;"
	      "select n from t order by n",
	      "ok\n0\n");
	char *at = r.out + strlen("ok\n0");
	for (unsigned n = 1; n <= last_number && n < COMMITS_MAX; n++) {
		while (row < n && at[1])
			row = (unsigned)strtoul(at, &at, 10);
		if (acknowledged[n] && row != n)
			cluster_fail("commit %u of %u was acknowledged, but n%d lacks it", n,
				     last_number, node + 1);
		count += acknowledged[n];
	}
	run_result_free(&r);
	return count;
}

/* Starts a cluster, and the first instance on n1. */
static void start_service(const char *mode)
{
	c = netns_cluster(3, OPTIONS);
	cluster_start(c);
	seed = number_from("SEED", 1);
	for (; last_number > 0; last_number--)
		acknowledged[last_number % COMMITS_MAX] = false;
	assert_int_equal(mkdir(path("%s/app", c->nodes[0].mount), 0755), 0);
	assert_query(0, formatted("pragma journal_mode = %s;" SCHEMA, mode), mode);
	instance_start(&instances[0], 0);
	await_commits(&instances[0], 1);
}

/* --- Moves --- */

static void fault_begin(enum fault fault, const struct instance *s)
{
	if (fault == CUT_LINK)
		netns_link(s->node, LINK_DOWN);
	else if (fault == PAUSE_DAEMON)
		node_pause(c, s->node);
	else if (fault == KILL_DAEMON)
		node_kill(c, s->node);
}

static void fault_end(enum fault fault, const struct instance *s)
{
	if (fault == CUT_LINK)
		netns_link(s->node, LINK_UP);
	else if (fault == PAUSE_DAEMON)
		node_resume(c, s->node);
	else if (fault == KILL_DAEMON)
		node_start(c, s->node);
	await_machines();
}

/* Counts for the final note. They show what the random moves have covered. */
struct figures {
	unsigned left_running, in_transaction, refused, late_commits;
};

/* Moves the service from `old` to `next` on another machine. The first move under each fault leaves
 * the old instance in a transaction. Later moves also strike at any moment, or kill it. */
static void move(unsigned number, struct instance *old, struct instance *next, struct figures *f)
{
	const bool first = number < FAULTS;
	const enum fault fault = first ? number : random_below(FAULTS);
	const bool killed = fault == KILL_SERVICE || (!first && random_below(5) == 0);
	const bool in_transaction = first || random_below(2);

	old->reopens = !first && random_below(2);
	hold(old, NOWHERE);
	await_commits(old, 1 + random_below(3));
	if (in_transaction)
		hold(old, IN_TRANSACTION);
	pass_time(random_below(2 * PACE_MS));
	fault_begin(fault, old);
	if (killed)
		kill(old->pid, SIGKILL);
	if (!first && random_below(2))
		old->hold_at = NOWHERE;
	instance_start(next, (old->node + 1 + (int)random_below(2)) % 3);
	await_commits(next, 3);
	/* A successor that continues could write over the damage, and so hide it. */
	if (first || random_below(2))
		hold(next, BETWEEN_TRANSACTIONS);
	const unsigned commits = old->commits;
	fault_end(fault, old);
	const unsigned failures = old->failures;
	old->hold_at = NOWHERE;
	struct goal again = {old, .attempts = old->commits + failures + 1};
	await(again, "try again");
	/* More attempts are only more load. In WAL mode, SQLite can spend 10 seconds on each. */
	again.attempts += 3;
	wait_until(is_reached, &again, 1000);
	if (random_below(2))
		kill(old->pid, SIGKILL);
	if (!instance_end(old))
		cluster_fail("the old instance on n%d does not end", old->node + 1);
	hold(next, BETWEEN_TRANSACTIONS);
	assert_database_is_complete(next->node);
	f->left_running += !killed;
	f->in_transaction += !killed && in_transaction;
	f->refused += !killed && old->failures > failures;
	f->late_commits += old->commits - commits;
}

static void assert_failovers_lose_no_commit(const char *mode)
{
	const unsigned moves = number_from("SQLITE_MOVES", FAULTS);
	struct figures f = {0};

	start_service(mode);
	for (unsigned i = 0; i < moves; i++)
		move(i, &instances[i % 2], &instances[(i + 1) % 2], &f);
	assert_true(instance_end(&instances[moves % 2]));
	note("%s: %u moves, %u commits, none lost; %u old instances ran on, %u from within a "
	     "transaction; %u were refused, and they made %u late commits",
	     mode, moves, assert_database_is_complete((instances[moves % 2].node + 1) % 3),
	     f.left_running, f.in_transaction, f.refused, f.late_commits);
}

static void sqlite_failover_loses_no_commit_in_wal_mode(void **state)
{
	(void)state;
	assert_failovers_lose_no_commit("wal");
}

static void sqlite_failover_loses_no_commit_in_delete_mode(void **state)
{
	(void)state;
	assert_failovers_lose_no_commit("delete");
}

/* --- Outages --- */

static bool has_passed(void *ctx)
{
	return now_seconds() > *(double *)ctx;
}

/* Cuts off the first `machines` machines, while the service on n1 keeps trying. */
static void outage(struct instance *s, int machines, bool in_transaction)
{
	hold(s, in_transaction ? IN_TRANSACTION : NOWHERE);
	for (int i = 0; i < machines; i++)
		netns_link(i, LINK_DOWN);
	double end = now_seconds() + OUTAGE_S;
	s->hold_at = NOWHERE;
	await((struct goal){s, .failures = s->failures + 2}, "fail without a cluster");
	assert_true(wait_until(has_passed, &end, CLUSTER_WAIT_MS));
	for (int i = 0; i < machines; i++)
		netns_link(i, LINK_UP);
	await_commits(s, 3);
	await_machines();
	hold(s, BETWEEN_TRANSACTIONS);
}

/* Cuts off all machines and only n1 in turn, sometimes within a transaction. The same connection
 * must commit again afterwards, and leave no lock behind. */
static void assert_service_survives_outages(const char *mode)
{
	struct instance *s = &instances[0];
	const bool wal = strcmp(mode, "wal") == 0;
	/* In WAL mode, only the machine of the service can use the database. */
	const int other = wal ? 0 : 1;

	start_service(mode);
	s->reopens = false;
	for (int i = 0; i < scaled_count(6); i++) {
		outage(s, i % 2 ? 1 : 3, i % 3 == 0);
		/* Any lock that is left over would stop one of these statements. */
		assert_query(other, "begin exclusive; commit; pragma wal_checkpoint(truncate)",
			     "0|");
		assert_database_is_complete(other);
	}
	assert_true(instance_end(s));
	assert_query(2, "pragma journal_mode = delete; begin exclusive; commit", "delete\n");
	note("%s: %u commits, and %u failures in %d outages", mode, assert_database_is_complete(2),
	     s->failures, scaled_count(6));
}

static void sqlite_survives_network_outages_in_wal_mode(void **state)
{
	(void)state;
	assert_service_survives_outages("wal");
}

static void sqlite_survives_network_outages_in_delete_mode(void **state)
{
	(void)state;
	assert_service_survives_outages("delete");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(sqlite_failover_loses_no_commit_in_wal_mode, teardown),
		cmocka_unit_test_teardown(sqlite_failover_loses_no_commit_in_delete_mode, teardown),
		cmocka_unit_test_teardown(sqlite_survives_network_outages_in_wal_mode, teardown),
		cmocka_unit_test_teardown(sqlite_survives_network_outages_in_delete_mode, teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
