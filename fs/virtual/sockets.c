/* sockets.c: finds a thread's sockets in /proc/TID/fd, and their states in the tables of
 * /proc/PID/net (proc_net(5)). Each table shows one protocol of one network namespace. */
#include "fs/virtual/sockets.h"

#include "base/alloc.h"
#include "base/clock.h"
#include "fs/fuse/caller.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/net.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#define LINES_MAX 1000000u
#define LINE_SIZE 512
#define NAMESPACES_MAX 1024u
#define CACHE_NS (8 * NS_PER_S)
/* Linux gives outgoing connections the ports from this one on, unless it is told otherwise. */
#define EPHEMERAL_PORT_MIN 32768u

enum protocol { PROTOCOL_TCP = 1, PROTOCOL_UDP = 2, PROTOCOL_UNIX = 4, PROTOCOL_ANY = 7 };

/* The state of the search in one process. */
struct scan {
	struct sockets_search *search;
	enum sockets_verdict verdict;
	uint64_t period; /* The current time, in units of CACHE_NS. */
	pid_t tables;    /* The process whose network namespace is being searched. */
	unsigned count, namespaces_count;
	/* The sockets that are not in the cache. `protocols` is 0 once a table has shown one. */
	struct unknown_socket {
		uint32_t inode;
		unsigned protocols;
	} sockets[SOCKETS_FILES_MAX];
	ino_t namespaces[NAMESPACES_MAX]; /* Those that were searched. */
	bool listened[UINT16_MAX + 1];    /* The ports on which this table shows a listener. */
};

static uint64_t cache_entry(const struct scan *s, uint32_t inode, enum sockets_verdict role)
{
	return (uint64_t)inode << 32 | s->period << 2 | role;
}

static void set_role(struct scan *s, uint32_t inode, bool serves)
{
	s->search->cache->slots[inode % SOCKETS_CACHE_SLOTS] =
		cache_entry(s, inode, serves ? SOCKETS_SERVE : SOCKETS_IDLE);
	if (serves)
		s->verdict = SOCKETS_SERVE;
}

/* --- The descriptors --- */

/* Reads the link of a descriptor. *inode gets a socket's number, or 0 for any other file. */
static int read_descriptor(int dir, const char *name, uint32_t *inode)
{
	char target[32] = "";

	if (readlinkat(dir, name, target, sizeof(target) - 1) < 0 && errno != ENOENT &&
	    errno != ENAMETOOLONG)
		return -errno;
	*inode = strncmp(target, "socket:[", 8) == 0 ? (uint32_t)strtoul(target + 8, NULL, 10) : 0;
	return 0;
}

/* Returns the protocols whose tables may show a socket. The descriptor may by now be a file of this
 * mount, which getxattr(2) would wait for. So it is pinned with O_PATH, and checked again. */
static unsigned protocols_of(int dir, const char *name, uint32_t inode)
{
	const int fd = openat(dir, name, O_PATH | O_CLOEXEC);
	char own[32], text[32] = "";
	uint32_t pinned = 0;

	if (fd < 0)
		return PROTOCOL_ANY;
	snprintf(own, sizeof(own), "/proc/self/fd/%d", fd);
	const bool known = read_descriptor(AT_FDCWD, own, &pinned) == 0 && pinned == inode &&
			   getxattr(own, "system.sockprotoname", text, sizeof(text) - 1) > 0;
	close(fd);
	if (!known)
		return PROTOCOL_ANY;
	return (strstr(text, "TCP") ? PROTOCOL_TCP : 0) | (strstr(text, "UDP") ? PROTOCOL_UDP : 0) |
	       (strstr(text, "UNIX") ? PROTOCOL_UNIX : 0);
}

static void add_socket(struct scan *s, int dir, const char *name, uint32_t inode)
{
	const uint64_t cached = s->search->cache->slots[inode % SOCKETS_CACHE_SLOTS];

	if (cached == cache_entry(s, inode, SOCKETS_SERVE))
		s->verdict = SOCKETS_SERVE;
	else if (cached != cache_entry(s, inode, SOCKETS_IDLE))
		s->sockets[s->count++] =
			(struct unknown_socket){inode, protocols_of(dir, name, inode)};
}

static void read_descriptors(struct scan *s, pid_t thread)
{
	char name[32];

	snprintf(name, sizeof(name), "/proc/%d/fd", (int)thread);
	DIR *dir = opendir(name);
	if (!dir) {
		s->verdict = SOCKETS_HIDDEN;
		return;
	}
	for (struct dirent *e; s->verdict == SOCKETS_IDLE && (e = readdir(dir));) {
		uint32_t inode = 0;
		if (e->d_name[0] == '.')
			continue;
		if (++s->search->files > SOCKETS_FILES_MAX)
			s->verdict = SOCKETS_TOO_MANY;
		else if (read_descriptor(dirfd(dir), e->d_name, &inode) != 0)
			s->verdict = SOCKETS_HIDDEN;
		else if (inode)
			add_socket(s, dirfd(dir), e->d_name, inode);
	}
	closedir(dir);
}

/* --- The tables --- */

static int compare_sockets(const void *a, const void *b)
{
	const struct unknown_socket *x = a, *y = b;

	return (x->inode > y->inode) - (x->inode < y->inode);
}

/* Returns whether the process has a socket that a table shows. No other table need then be read. */
static bool mark_found(struct scan *s, uint32_t inode)
{
	const struct unknown_socket key = {.inode = inode};
	struct unknown_socket *own =
		bsearch(&key, s->sockets, s->count, sizeof(key), compare_sockets);

	if (own)
		own->protocols = 0;
	return own != NULL;
}

static bool next_line(struct scan *s, FILE *table, char line[LINE_SIZE])
{
	if (s->verdict == SOCKETS_IDLE && ++s->search->lines > LINES_MAX)
		s->verdict = SOCKETS_TOO_MANY;
	return s->verdict == SOCKETS_IDLE && fgets(line, LINE_SIZE, table);
}

/* No table says which end has accepted a connection. It is the end on a listener's port, and
 * listeners come first. If the listener is closed, it is the end without an ephemeral port. */
static void judge_inet(struct scan *s, const char *line, unsigned listening)
{
	uint16_t port, peer_port;
	unsigned state, inode;

	if (sscanf(line, "%*s %*[^:]:%hx %*[^:]:%hx %x %*s %*s %*s %*s %*s %u", &port, &peer_port,
		   &state, &inode) != 4)
		return;
	s->listened[port] |= state == listening;
	if (mark_found(s, inode))
		set_role(s, inode,
			 s->listened[port] ||
				 (port < EPHEMERAL_PORT_MIN && peer_port >= EPHEMERAL_PORT_MIN &&
				  !s->listened[peer_port]));
}

static void judge_tcp(struct scan *s, const char *line)
{
	judge_inet(s, line, TCP_LISTEN);
}

static void judge_udp(struct scan *s, const char *line)
{
	judge_inet(s, line, TCP_CLOSE); /* This is the state of a socket without a peer. */
}

struct unix_socket {
	unsigned flags, type, state, inode;
	const char *name; /* The rest of the line. An abstract name starts with @. */
};

static bool parse_unix(const char *line, struct unix_socket *u)
{
	int end = 0;
	const int count = sscanf(line, "%*s %*s %*s %x %x %x %u %n", &u->flags, &u->type, &u->state,
				 &u->inode, &end);

	u->name = line + end;
	return count == 4;
}

static bool has_unix_listener(struct scan *s, const char *name)
{
	FILE *table = caller_open(s->tables, "net/unix");
	char line[LINE_SIZE];
	struct unix_socket u;
	bool found = false;

	if (!table)
		return true;
	while (!found && next_line(s, table, line))
		found = parse_unix(line, &u) && u.flags & __SO_ACCEPTCON && !strcmp(u.name, name);
	fclose(table);
	return found || s->verdict != SOCKETS_IDLE;
}

/* The accepted end of a connection has its listener's name. A client has no name, or an abstract
 * one of its own, as on D-Bus. */
static void judge_unix(struct scan *s, const char *line)
{
	struct unix_socket u;

	if (parse_unix(line, &u) && mark_found(s, u.inode))
		set_role(s, u.inode,
			 u.type != SOCK_DGRAM && u.state == SS_CONNECTED && u.name[0] &&
				 (u.name[0] != '@' || has_unix_listener(s, u.name)));
}

static const struct table {
	const char *file;
	enum protocol protocol;
	void (*judge)(struct scan *s, const char *line);
} tables[] = {{"net/tcp", PROTOCOL_TCP, judge_tcp},
	      {"net/tcp6", PROTOCOL_TCP, judge_tcp},
	      {"net/udp", PROTOCOL_UDP, judge_udp},
	      {"net/udp6", PROTOCOL_UDP, judge_udp},
	      {"net/unix", PROTOCOL_UNIX, judge_unix}};

/* Returns whether the verdict still depends on a socket of one of these protocols. */
static bool is_missing(const struct scan *s, unsigned protocols)
{
	for (unsigned i = 0; s->verdict == SOCKETS_IDLE && i < s->count; i++)
		if (s->sockets[i].protocols & protocols)
			return true;
	return false;
}

static void read_table(struct scan *s, const struct table *t)
{
	FILE *table = caller_open(s->tables, t->file);
	char line[LINE_SIZE];

	if (!table) {
		if (errno != ENOENT && errno != ESRCH) /* IPv6 is off, or the process has ended. */
			s->verdict = SOCKETS_HIDDEN;
		return;
	}
	memset(s->listened, 0, sizeof(s->listened));
	while (next_line(s, table, line))
		t->judge(s, line);
	fclose(table);
}

/* Searches the network namespace of `process`, unless that was done already. A table's inode number
 * identifies the namespace, and unlike /proc/PID/ns/net needs no permission. */
static void search_namespace(struct scan *s, pid_t process, unsigned protocols)
{
	char name[32];
	struct stat st;

	snprintf(name, sizeof(name), "/proc/%d/net/unix", (int)process);
	if (!is_missing(s, protocols) || stat(name, &st) != 0)
		return;
	for (unsigned i = 0; i < s->namespaces_count; i++)
		if (s->namespaces[i] == st.st_ino)
			return;
	if (s->namespaces_count == NAMESPACES_MAX) {
		s->verdict = SOCKETS_TOO_MANY;
		return;
	}
	s->namespaces[s->namespaces_count++] = st.st_ino;
	s->tables = process;
	for (size_t i = 0; i < sizeof(tables) / sizeof(*tables); i++)
		if (is_missing(s, tables[i].protocol & protocols))
			read_table(s, &tables[i]);
}

/* An accepted Unix socket belongs to the namespace of its client, such as a proxy's container. */
static void search_clients(struct scan *s)
{
	DIR *all = is_missing(s, PROTOCOL_UNIX) ? opendir("/proc") : NULL;

	if (!all)
		return;
	for (struct dirent *e; is_missing(s, PROTOCOL_UNIX) && (e = readdir(all));)
		search_namespace(s, (pid_t)strtol(e->d_name, NULL, 10), PROTOCOL_UNIX);
	closedir(all);
}

/* Sorts the sockets for mark_found, and drops the duplicates that dup(2) makes. */
static void sort_sockets(struct scan *s)
{
	unsigned kept = 0;

	qsort(s->sockets, s->count, sizeof(*s->sockets), compare_sockets);
	for (unsigned i = 0; i < s->count; i++)
		if (!kept || s->sockets[i].inode != s->sockets[kept - 1].inode)
			s->sockets[kept++] = s->sockets[i];
	s->count = kept;
}

/* A socket that no table shows is closed, or not yet in use. It may listen later, so it is not
 * cached. */
enum sockets_verdict sockets_judge(struct sockets_search *search, pid_t thread)
{
	/* A socket can come from outside, as with socket activation and PrivateNetwork=. */
	const pid_t origins[] = {thread, getpid(), search->launcher, 1};
	struct scan *s = xmalloc(sizeof(*s));

	s->search = search;
	s->verdict = SOCKETS_IDLE;
	s->period = (uint64_t)(clock_mono_ns() / CACHE_NS);
	s->count = s->namespaces_count = 0;
	read_descriptors(s, thread);
	sort_sockets(s);
	for (size_t i = 0; i < sizeof(origins) / sizeof(*origins); i++)
		search_namespace(s, origins[i], PROTOCOL_ANY);
	search_clients(s);
	const enum sockets_verdict verdict = s->verdict;
	free(s);
	return verdict;
}
