/* servers.h: decides whether the caller of a request works for a server.
 *
 * A server opens whatever name its client asks for, so it must not get old versions. Its user ID
 * says nothing, because it can run as root, as a person or in a container. Its sockets do
 * (sockets.h). A CGI program has only pipes, so the caller's ancestors in its session count too,
 * and the session's leader. Logins, terminals, cron jobs and containers each begin a session, so
 * the daemon that has started them does not count. */
#ifndef TALLY_FS_VIRTUAL_SERVERS_H
#define TALLY_FS_VIRTUAL_SERVERS_H

#include <stdbool.h>
#include <sys/types.h>

/* Remembers recent verdicts, and the programs whose refusal was logged. */
struct servers *servers_new(void);
void servers_free(struct servers *s);

/* Returns false if the thread works for a server, or can't be inspected, and logs that once per
 * program. This can take milliseconds, so only the offload thread may call it. */
bool servers_admit(struct servers *s, pid_t thread);
/* Works like servers_admit, but the log explains a refusal of NAME@if@REV or NAME@lease@TTL. */
bool servers_admit_writer(struct servers *s, pid_t thread);
/* Returns whether servers_admit has admitted the thread within the last 100 ms, and not refused it
 * since. Any thread may call it. */
bool servers_just_admitted(struct servers *s, pid_t thread);

#endif
