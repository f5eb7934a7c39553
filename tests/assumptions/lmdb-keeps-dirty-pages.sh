#!/bin/sh
# LMDB keeps the heap memory of its largest write transaction, unless the values were large.
#
# Expected: a commit frees the transaction's copies of dirty pages, apart from a small cache. After
# that, the data is only in the file's mapping, whose pages the kernel can reclaim.
#
# Seen: a commit frees the buffers of values that span several pages. It keeps all buffers of a
# single page until mdb_env_close, and later small transactions do not reduce them. So the same
# amount of data leaves 32 MiB or nothing allocated, depending on the size of its values.
#
# Why it matters: one large transaction permanently raises the memory of a daemon. The buffers are
# still in use for malloc, so malloc_trim(3) can't release them.
#
# Version: liblmdb0 0.9.24-1 (Debian 12). The output is at the end of this file.
#
# Needs a C compiler, glibc 2.33 or later, pages of 4 KiB and Debian 12's package source. Fails if
# the output differs.
set -eu
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
trap 'exit 1' HUP INT TERM
cd "$tmp"
apt-get -qq -o APT::Sandbox::User=root download liblmdb-dev=0.9.24-1 liblmdb0=0.9.24-1
for package in *.deb; do dpkg -x "$package" lmdb; done

cat >pages.c <<'END'
#include <arpa/inet.h>
#include <assert.h>
#include <lmdb.h>
#include <malloc.h>
#include <stdio.h>

static MDB_env *env;

static void commit(int count, size_t bytes)
{
	static char zeros[8000];
	static uint32_t next;
	MDB_txn *txn;
	MDB_dbi dbi;
	assert(!mdb_txn_begin(env, NULL, 0, &txn) && !mdb_dbi_open(txn, NULL, 0, &dbi));
	for (int i = 0; i < count; i++) {
		uint32_t key = htonl(next++);
		MDB_val value = {bytes, zeros};
		assert(!mdb_put(txn, dbi, &(MDB_val){sizeof(key), &key}, &value, 0));
	}
	assert(!mdb_txn_commit(txn));
}

static void show(const char *step)
{
	printf("after %s: %zu MiB allocated\n", step, mallinfo2().uordblks >> 20);
}

int main(void)
{
	assert(!mdb_env_create(&env) && !mdb_env_set_mapsize(env, 128 << 20));
	assert(!mdb_env_open(env, "data.mdb", MDB_NOSUBDIR, 0600));
	commit(4096, 8000);
	show("a commit of 4096 values of 8000 bytes");
	commit(8192, 4000);
	show("a commit of 8192 values of 4000 bytes");
	for (int i = 0; i < 100; i++)
		commit(1, 1);
	show("100 commits of one byte");
	mdb_env_close(env);
	show("mdb_env_close");
}
END
library=$(echo "$tmp"/lmdb/usr/lib/*/liblmdb.so.0)
cc -Wall -Wextra -Ilmdb/usr/include pages.c "$library" -Wl,-rpath,"${library%/*}" -o pages
./pages >seen
cat seen
diff - seen <<'END'
after a commit of 4096 values of 8000 bytes: 0 MiB allocated
after a commit of 8192 values of 4000 bytes: 32 MiB allocated
after 100 commits of one byte: 32 MiB allocated
after mdb_env_close: 0 MiB allocated
END
