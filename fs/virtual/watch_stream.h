/* watch_stream.h: the event streams behind open @watch files, with one line for each change.
 *
 * A stream is a position in the store's history and a filter (store/watch/watch.h). It
 * buffers only the lines that its reader is about to read. A blocked read is a parked request, and
 * uses no thread.
 *
 * One event thread, started with the first stream, matches events to streams (watch_index.h). It
 * answers their parked reads and wakes their pollers. A stream without matching events advances
 * with the thread. So compaction overtakes only streams with unread events, whose reads then always
 * fail with ENODATA.
 *
 * Lock order: a stream's lock, then libfuse's lock of a request, then the lock of struct
 * streams. */
#ifndef TALLY_FS_VIRTUAL_WATCH_STREAM_H
#define TALLY_FS_VIRTUAL_WATCH_STREAM_H

#include "fs/virtual/history_access.h"

/* A mount can have this many open streams. Each user gets a share
 * (store/tables/user_share.h). */
#define STREAMS_MAX 4096u
#define STREAM_BYTES 32768u
/* If the event lines of one revision exceed this size, the stream delivers them in pieces. */
#define STREAM_BYTES_HARD 262144u
/* An @watch stream of a user other than root buffers about this many bytes of event lines. Root's
 * streams have the larger limits STREAM_BYTES and STREAM_BYTES_HARD. */
#define STREAM_USER_BYTES 16384u

struct stream;
struct streams;

/* Users' streams wait while `lacks_map` says that the map of IDs may be wrong. */
struct streams *streams_new(struct fs *fs, struct store *s, bool (*lacks_map)(struct fs *fs));
/* Fails all waiting and future reads with ESHUTDOWN. Call it again when no read can be in flight,
 * before the FUSE session ends. `t` may be NULL. */
void streams_end(struct streams *t);
/* Frees the table of @watch streams after all streams are closed. `t` may be NULL. */
void streams_free(struct streams *t);

enum stream_origin { STREAM_NEW, STREAM_RESTORED };
/* Opens a stream for `key`, or with `below` for all keys under it. It starts at `at`, or after the
 * present if that is zeroed. It takes ownership of `reader`, whose IDs are this machine's, and
 * reports only names that this user may list. Returns -ENFILE if the user has too many streams,
 * unless the stream is being restored after a restart. */
int stream_open(struct streams *t, struct past_reader reader, struct span key, bool below,
		struct stream_position at, enum stream_origin origin, struct stream **out);
/* Returns the position of the next byte that a read gets. */
struct stream_position stream_tell(struct stream *s);
/* Returns the user who opened the stream, with this machine's IDs. The stream owns the result. */
const struct acl_user *stream_user(const struct stream *s);
/* Closes a stream that has no reader left. `s` may be NULL. */
void stream_close(struct stream *s);
/* Replies once lines are available, and ends the request. The reply has as many whole lines as fit
 * in `size` bytes, or part of a longer line. Without `wait`, an empty stream gives EAGAIN. */
void stream_read(struct stream *s, struct request *rq, size_t size, bool wait);
/* Returns the events for poll(2). It takes ownership of `handle`, which may be NULL, and notifies
 * it when the stream becomes readable. */
unsigned stream_poll(struct stream *s, struct fuse_pollhandle *handle);

/* Returns how many of the `left` bytes a read of `size` gets: whole lines, if possible. */
size_t stream_read_size(const char *lines, size_t left, size_t size);

#endif
