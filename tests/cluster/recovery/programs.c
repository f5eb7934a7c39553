/* programs.c: implements what programs.h describes. */
#include "tests/cluster/recovery/programs.h"

#include <lmdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* sqlite3 skips the rest of a line after an error. */
#define SQLITE(mode, synchronous)                                                                  \
	.prepare = "sqlite3 db 'create table t(n, data); create index by_n on t(n);"               \
		   "pragma journal_mode = " mode "'",                                              \
	.start = "exec sqlite3 -cmd '.timeout 1000' -cmd 'pragma journal_mode = " mode "' "        \
		 "-cmd 'pragma synchronous = " synchronous "' db",                                 \
	.store = "insert into t values (@N, randomblob(@S)); select 'ACC' || 'EPTED';\n.print "    \
		 "READY",                                                                          \
	.list = "sqlite3 db 'pragma integrity_check' 2>&1 | tee /dev/stderr | grep -qx ok &&"      \
		"sqlite3 db 'select n from t'",                                                    \
	.shares = true

/* A shell answers by its trace. `echo >&2` would close a duplicate of the log, and publish it. */
#define SHELL(command) command " && set -x && : ACCEPTED; set -x; : READY; set +x"
#define PRINT_LINE "printf '[@N%@Ss]\\n' ''"
#define LIST_LINES "test ! -e log || sed -n 's/.*\\[\\([0-9]*\\) *\\]$/\\1/p' log"

/* The shell starts rsyslogd, takes requests, and stops rsyslogd at the end of its input. */
#define RSYSLOG                                                                                    \
	"cat >$local/rsyslog.conf <<END\n"                                                         \
	"global(maxMessageSize=\"128k\")\n"                                                        \
	"module(load=\"imuxsock\" SysSock.Name=\"$local/syslog\")\n"                               \
	"user.* action(type=\"omfile\" file=\"$PWD/log\" action.resumeInterval=\"1\")\n"           \
	"END\n"                                                                                    \
	"usr=$top/build-rsyslog/usr; PATH=$usr/sbin:$PATH\n"                                       \
	"test ! -d $usr || export RSYSLOG_MODDIR=$(echo $usr/lib/*/rsyslog/)\n"                    \
	"setpriv --pdeathsig KILL rsyslogd -n -i NONE -f $local/rsyslog.conf &\n"                  \
	"sh; kill $!; wait"
/* rsyslogd acknowledges nothing. A record counts as accepted if its own machine has shown it. */
#define LOGGER                                                                                     \
	PRINT_LINE " | logger -S 120000 -u $local/syslog &&"                                       \
		   "(for pause in .02 .1 .5; do sleep $pause; grep -q '\\[@N *\\]' log && exit; "  \
		   "done)"

#define GIT "git -c user.name=Test -c user.email=test@example.org -c maintenance.auto=false "

const struct program programs[PROGRAMS] = {
	{"sqlite-delete", SQLITE("delete", "full")},
	{"sqlite-truncate", SQLITE("truncate", "full")},
	{"sqlite-persist", SQLITE("persist", "full")},
	{"sqlite-memory", SQLITE("memory", "full")},
	{"sqlite-off", SQLITE("off", "full"), .read = "select count(*) from t;\n.print READY"},
	{"sqlite-wal", SQLITE("wal", "full")},
	{"sqlite-wal-normal", SQLITE("wal", "normal")},
	{"lmdb", .start = "exec $self store", .store = "@N @S", .list = "$self list",
	 .shares = true},
	{"append", .start = "exec sh >>log", .store = SHELL(PRINT_LINE), .list = LIST_LINES,
	 .shares = true, .is_log = true},
	{"append-children", .start = "exec sh >>log", .store = SHELL("env " PRINT_LINE),
	 .list = LIST_LINES, .shares = true, .is_log = true},
	{"redirect", .start = "exec sh >log", .store = SHELL(PRINT_LINE), .list = LIST_LINES},
	/* The fsync(2) ends the replacing save, as its first minute would. */
	{"redirect-synced", .start = "exec >log; echo | dd conv=fsync status=none; exec sh",
	 .store = SHELL(PRINT_LINE), .list = LIST_LINES, .is_log = true},
	{"rsyslog", .start = RSYSLOG, .store = SHELL(LOGGER), .list = LIST_LINES, .is_log = true},
	{"git", .prepare = "git init -q --template= && : >file && git add file", .start = "exec sh",
	 .store = SHELL("head -c @S /dev/urandom >>file && " GIT "commit -qam @N"),
	 .list = "git fsck >&2 && git log --format=%s"},
};

static int lmdb_store(MDB_env *env, unsigned number, size_t size)
{
	MDB_val key = {sizeof(number), &number}, value = {size, NULL};
	MDB_txn *txn;
	MDB_dbi dbi;

	int rc = mdb_txn_begin(env, NULL, 0, &txn);
	if (rc)
		return rc;
	rc = mdb_dbi_open(txn, NULL, 0, &dbi);
	rc = rc ? rc : mdb_put(txn, dbi, &key, &value, MDB_RESERVE);
	if (rc) {
		mdb_txn_abort(txn);
		return rc;
	}
	memset(value.mv_data, (char)number, size);
	return mdb_txn_commit(txn);
}

static int lmdb_serve(MDB_env *env)
{
	for (char line[64], *size; fgets(line, sizeof(line), stdin);) {
		const unsigned number = (unsigned)strtoul(line, &size, 10);
		const int rc = lmdb_store(env, number, strtoul(size, NULL, 10));
		fprintf(stderr, "%s\nREADY\n", rc ? mdb_strerror(rc) : "ACCEPTED");
	}
	return 0;
}

static int lmdb_list(MDB_env *env)
{
	MDB_cursor *cursor = NULL;
	MDB_txn *txn = NULL;
	MDB_val key, value;
	MDB_dbi dbi;

	int rc = mdb_txn_begin(env, NULL, MDB_RDONLY, &txn);
	rc = rc ? rc : mdb_dbi_open(txn, NULL, 0, &dbi);
	rc = rc ? rc : mdb_cursor_open(txn, dbi, &cursor);
	while (!rc && !(rc = mdb_cursor_get(cursor, &key, &value, MDB_NEXT))) {
		unsigned number;
		memcpy(&number, key.mv_data, sizeof(number));
		printf("%u\n", number);
		for (size_t i = 0; i < value.mv_size; i++)
			if (((const char *)value.mv_data)[i] != (char)number)
				rc = MDB_CORRUPTED;
	}
	mdb_cursor_close(cursor);
	mdb_txn_abort(txn);
	return rc == MDB_NOTFOUND ? 0 : rc;
}

int programs_lmdb_main(const char *verb)
{
	MDB_env *env = NULL;

	int rc = mdb_env_create(&env);
	rc = rc ? rc : mdb_env_set_mapsize(env, 16 << 20);
	rc = rc ? rc : mdb_env_open(env, ".", 0, 0644);
	if (!rc)
		rc = strcmp(verb, "list") == 0 ? lmdb_list(env) : lmdb_serve(env);
	if (rc)
		fprintf(stderr, "%s\n", mdb_strerror(rc));
	mdb_env_close(env);
	return rc != 0;
}
