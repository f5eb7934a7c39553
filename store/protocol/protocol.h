/*
 * protocol.h: the messages between a client and an endpoint (the server in each node). Each request
 * gets one response.
 *
 * Each field of the structs has one meaning. Only protocol.c knows where a field travels, and it
 * has the wire formats as tables. Decoded structs point into the message. A malformed
 * message gives -EBADMSG.
 *
 * A long listing comes in pages. A response with PROTOCOL_MORE has the key to continue from in
 * `next`. The client sends this key as `from`, and the revision of the first page as `rev`. This
 * makes all pages show the same revision.
 */
#ifndef TALLY_STORE_PROTOCOL_PROTOCOL_H
#define TALLY_STORE_PROTOCOL_PROTOCOL_H

#include "base/codec.h"
#include "store/command/author.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define PROTOCOL_FORMAT 1u
/*
 * The size of the longest key, plus one byte. A listing continues at the last key with a NUL byte
 * appended.
 */
#define PROTOCOL_KEY_MAX 4096u
#define PROTOCOL_VALUE_MAX (72u << 20)
/*
 * The size limit for a request or response. It leaves room for the largest value and all headers.
 */
#define PROTOCOL_MESSAGE_MAX (80u << 20)
/* A page of a listing is complete once it exceeds PROTOCOL_PAGE_BYTES, or after PROTOCOL_PAGE_KEYS
 * keys were scanned. */
#define PROTOCOL_PAGE_BYTES (512u << 10)
#define PROTOCOL_PAGE_KEYS 4096u

/*
 * A STATUS response has this `mount_id` while the node starts, and after its mount has gone.
 */
#define PROTOCOL_UNMOUNTED 1u

/* What REQUEST_STATUS adds to its response. The numbers are part of the wire format. */
enum status_detail {
	STATUS_BASIC,
	STATUS_MOUNT_ID,
	STATUS_LOSSES,
	STATUS_DISK_USAGE,
	STATUS_ROLLBACKS,
	STATUS_CUTS
};

/* These numbers are part of the wire format, and must never be reused. The numbers 4, 7, 8 and 12
 * are retired. */
enum request_type {
	/* Reads `key`. With REQUEST_PREFIX, reads all files and links whose key begins with `key`.
	 * A mirror with consistency=serial passes a read barrier only with `needs_quorum`.
	 * So does a member that has `rev`. Without a barrier, the response's revision may lag.
	 *
	 * With `reads_part`, the value of one regular file is the part that begins at `offset`. */
	REQUEST_GET = 1,
	/* Writes `value` to `key`. A `lease_id` is refused. */
	REQUEST_PUT = 2,
	/* Deletes `key`. With REQUEST_RECURSIVE, also deletes all keys below it. */
	REQUEST_DELETE = 3,
	/*
	 * Returns the text of the @status file, without a read barrier. With STATUS_MOUNT_ID,
	 * the response's `mount_id` is a random ID that distinguishes the node's FUSE mount from
	 * earlier mounts. Without a mount, it is PROTOCOL_UNMOUNTED. The added line failed_reads
	 * counts the reads that this mount has failed in outages.
	 *
	 * With STATUS_LOSSES, a node with a mount adds the lines
	 * dropped_saves and marked_files, which are counts. If dropped_saves is not 0,
	 * dropped_reasons and dropped_seconds_ago follow. If marked_files is not 0, marked_paths
	 * has the first paths, escaped as by ls -b. The line lost_locks is a count too, and is
	 * missing if the node does not know. The lines lost_lock_0, lost_lock_1 and so on describe
	 * the newest of them. Every node adds the states of its ports (base/listen_port.h).
	 *
	 * With STATUS_DISK_USAGE, a node adds the line history, which is "ok" or the node's
	 * health warning. After a warning come history_seconds, space_file_0 and so on, and
	 * space_directory_0 and so on. These have a size in bytes and an escaped path, largest
	 * first. The line history_code has the code of the line history. early_revision is the
	 * compact revision, if lack of space has set it. A cut for lack of space deserves a warning
	 * if it ends after the revision in warning_horizon.
	 *
	 * With STATUS_ROLLBACKS, a member adds rollback_REV for each revision in the line
	 * unconfirmed. It has the deadline in nanoseconds since 1970, a space, and the path.
	 *
	 * With STATUS_CUTS and STATUS_DISK_USAGE, the value of the only kv is the list of cuts
	 * (store/mvcc/cut.h) at or below `key`.
	 */
	REQUEST_STATUS = 5,
	/* Checks the health of the node. A known problem is returned immediately as an error.
	 * Otherwise a read barrier follows, and `text` is "ok". The names of any members that the
	 * node has not heard from recently come after it. `warning` may be set. */
	REQUEST_HEALTH = 6,
	/*
	 * Grants a lease with the TTL `ttl_s`. If `lease_id` is 0, the node picks one. The
	 * response's `text` is the lease ID as a u64.
	 */
	REQUEST_LEASE_GRANT = 9,
	/*
	 * Revokes `lease_id`. The response's `count` is the number of keys that were deleted.
	 */
	REQUEST_LEASE_REVOKE = 10,
	/* Renews `lease_id`. The response has its `ttl_s`. */
	REQUEST_LEASE_KEEPALIVE = 11,
	/*
	 * Lists all leases. The response has their number in `count`, and the u64 lease IDs in
	 * `text`. `expired_leases` repeats the IDs of the expired ones, as many as fit.
	 */
	REQUEST_LEASE_LIST = 13,
	/*
	 * A long poll for changes of `key`, or of a prefix, from revision `rev` on. `rev` 0 means
	 * from now on, and `rev` 1 (the empty store) is treated as 2. The node responds at the
	 * first change, or after `wait_ms`. It needs no quorum.
	 *
	 * Each change is a key-value entry (kv) with its mod_revision. A delete has KV_DELETED. A
	 * rename has KV_RENAMED, and `renamed_to`.
	 *
	 * To continue, send the response's `revision` as `rev`, and its `next_sub` as `sub`. That
	 * is 0 unless a large revision was split.
	 *
	 * -ENODATA means that `rev` was compacted. `revision` is then the oldest that can be
	 * watched. A new watch has `wait_ms` 0, and gets this error even if the node still has the
	 * events in memory.
	 */
	REQUEST_WATCH = 14,
	REQUEST_COMPACT = 15, /* Deletes the history before revision `rev`. */
	/*
	 * Returns the hash of the applied state (16 hex digits), its revision and its log index in
	 * `text`. There is no read barrier.
	 */
	REQUEST_HASH = 16,
	/*
	 * Returns the text of the @members file, without a read barrier. With `wants_report`,
	 * `text` is instead a binary report on all members (store/health/report.h), and
	 * `count` is their number.
	 */
	REQUEST_MEMBER_LIST = 17,
	/*
	 * Adds the member named `key` at `address`. With `stays_learner`, the
	 * member stays a learner. All membership requests are answered once the change is
	 * committed.
	 */
	REQUEST_MEMBER_ADD = 18,
	/*
	 * Makes a learner a voter. `key` is the member's name, or its member ID in 16 hex digits.
	 */
	REQUEST_MEMBER_PROMOTE = 19,
	REQUEST_MEMBER_REMOVE = 20, /* Removes the member whose name or ID is in `key`. */
	/* Transfers leadership to the member whose name or ID is in `key`. */
	REQUEST_MOVE_LEADER = 21,
	/*
	 * Downloads a snapshot. With `snapshot_id` 0, the node takes a snapshot, and returns its
	 * manifest in `text` and its `snapshot_id`. `backup_settings` has the path of the node's
	 * secret file and the mount options that apply to other machines too, each with a length
	 * prefix.
	 *
	 * With that `snapshot_id`, the node returns the page `page_number` (from 0), which starts
	 * after the position `from` (at first empty). The response has a chunk
	 * (store/mvcc/dump.h) in `text`, the next position in `next`, and the checksum of
	 * all pages so far in `checksum`.
	 *
	 * With `releases`, the client is done with the snapshot.
	 */
	REQUEST_SNAPSHOT = 22,
	/* Issues a join token (ext/setup/join/token.h) that lasts `ttl_s`. The response has the
	 * token in `text`, and its expiry in `expires_s`, in seconds since 1970. The token is valid
	 * only after the client has recorded it in the registry (token_needs_record). */
	REQUEST_TOKEN = 23,
	/*
	 * Lists up to `limit` changes at or below `key`, from revision `rev` backwards. An empty
	 * key is the root. `query` says where the listing starts within `rev`, and where it ends.
	 *
	 * Each change is a kv with the same flags as for WATCH. Its mtime_ns is the time of the
	 * revision, and log_event_decode returns the rest.
	 *
	 * log_request_advance continues at the response's `revision` and `next_sub`.
	 */
	REQUEST_LOG = 24,
	/* Lists the directory tree `key` at revision `rev` in pages, as entries
	 * (store/command/tree.h) in `text`. `other_rev` is a revision to compare with.
	 * Entries that are the same at both revisions may be omitted. `count` is positive on the
	 * first page of a tree that exists, even if all its entries are omitted.
	 * The key-value entries name the listed files that have a lease, and the implicit
	 * directories. With REQUEST_KEYS_ONLY, the page may end after its first entry. If `entries`
	 * describes regular files, nothing is listed. The key-value entries then name
	 * those for which tree_is_leased_copy holds. */
	REQUEST_TREE = 25,
	/*
	 * Returns the revision that was current at `time_ns`. If `time_ns` is 0, checks that
	 * revision `rev` can be read, and returns it. No revision that the node has yet to apply is
	 * older than `present_ns`, unless its commit is delayed. 0.9.0 leaves that 0.
	 */
	REQUEST_REVISION = 26,
	/*
	 * Runs one step of `tallyctl publish` or `rollback`, which build a hidden tree, the draft
	 * (store/tables/draft.h). `lease_id` is the ID of the draft's lease, and `step` is
	 * the encoded step. The response's `text` is the result of the step.
	 */
	REQUEST_DRAFT = 27,
	/* Gives the member whose name or ID is in `key` a new `address`. */
	REQUEST_MEMBER_UPDATE = 28,
	/* Lists past changes at or below `key`, from revision `rev` backwards. Revisions that one
	 * user made in quick succession are merged into one "save". `query` says what to list.
	 * The value of each kv is a struct name_change (store/history/change.h), and it may
	 * have a `message`. Pages continue as for LOG. */
	REQUEST_SAVES = 29,
	/* Makes a mirror accept the history of an upstream that answers within `wait_ms`. The
	 * response does not wait until the new store has been fetched. */
	REQUEST_MIRROR_RESET = 30,
	/* Records that the label in `key` was issued a secret for `paths`. */
	REQUEST_MIRROR_ISSUE = 31,
	/* Returns in `text` the mirror's secret file for the label in `key` and `paths`.
	 * If `ttl_s` is not 0, the response is that of REQUEST_TOKEN, with a token for
	 * this secret. If the response has `paths_to_record`, the client must send them in a
	 * REQUEST_MIRROR_ISSUE. */
	REQUEST_MIRROR_KEY = 32,
	/* Revokes the secrets of the label in `key`. After -ENOENT, `text` has all issued labels,
	 * each terminated by a NUL. */
	REQUEST_MIRROR_REVOKE = 33,
	/*
	 * Returns a page of a table of mirrors (ext/mirror/fleet/row.h) in `text`, from
	 * `cursor` on. `member_id` is the ID of the member that has the table, or 0 for this node.
	 */
	REQUEST_FLEET = 34,
	/*
	 * Stores the record `key` in the registry (ext/mirror/tables/registry.h), with `value`
	 * and the expiry `expires_ns`. An empty value deletes the record, or fails with -ENOENT.
	 */
	REQUEST_REGISTER = 35,
	/* Returns in `text` the records of the registry's pages from `first_page` on, and before
	 * `end_page`. The response's `next_page` is the first page that was not returned. */
	REQUEST_REGISTRY = 36,
	/*
	 * Lists the roots for which etcd's authentication is on, and has their number in `count`.
	 * For each, `text` has the length-prefixed path, and a u8 that is 1 if users other than its
	 * owner may enter it.
	 */
	REQUEST_ETCD_AUTH = 37,
	REQUEST_ETCD_AUTH_DISABLE = 38, /* Turns etcd's authentication off for the root `key`. */
	/* Lists the locks and waiters at or below `key` in `text`, as rows of lock_row.h. The list
	 * has no pages: PROTOCOL_MORE means that it was truncated. */
	REQUEST_LOCKS = 39,
	/* Continues without the other member of a pair, named in `key`. It needs `force`. */
	REQUEST_MEMBER_DOWN = 40,
	/* Returns in `text` the cuts (store/mvcc/cut.h) that delete the history of the path
	 * `key` before revision `rev`, and changes nothing. `count` is the number of names that
	 * lose versions. The kvs are the first names: each value has the u64 `versions` and the u8
	 * `remains` of a struct cut_name. The plan also covers the names in `renamed`. */
	REQUEST_CUT_PLAN = 41,
	/* Commits `cuts`, which CUT_PLAN has returned for `key` and `rev`. */
	REQUEST_CUT = 42,
	/* Returns in `text` the table of accounts (store/owners/accounts.h), or nothing while the
	 * node does not translate IDs. `count` is the node's enum owners_mode. */
	REQUEST_ACCOUNTS = 43,
	/* Binds the users and groups in the list `value`, and answers like ACCOUNTS. */
	REQUEST_BIND = 44,
	/* Checks the owners of a page of files from `key` on, and returns in `next` where to
	 * continue. `text` has, for each finding: u8 enum owner_finding, bytes key. */
	REQUEST_OWNER_SURVEY = 45,
	/* Reads `versions`, a list of: bytes key, u64 revision. `rev` is the newest revision among
	 * them. The response has a kv for each, in order and without its key, until the page is
	 * full. A missing file or a directory has KV_DELETED. Otherwise mode 0 means that the
	 * version is too large or unreadable, and needs a GET. If `key` is not empty, it is a text
	 * to search for, and the kvs have its `occurrences` in place of a value. */
	REQUEST_VERSIONS = 46
};
/*
 * The size of tables that are indexed by request type. Type 0 stands for malformed requests, and
 * some numbers are unassigned.
 */
#define REQUEST_TYPES 47

enum owner_finding {
	OWNER_FINE,
	OWNER_STAND_IN,  /* The account is missing on this machine, and another has its number. */
	OWNER_UNDECIDED, /* The conversion could not tell whose the file is. */
	OWNER_UNTRACED,  /* The coming conversion will not know which member has set an ID. */
	OWNER_FINDINGS
};

enum request_flag {
	REQUEST_PREFIX = 1,
	/* Reads the node's local state without a read barrier, so the result may be stale. Without
	 * this flag, reads are linearizable. */
	REQUEST_SERIAL = 2,
	REQUEST_KEYS_ONLY = 4,
	REQUEST_COUNT_ONLY = 8,
	REQUEST_RECURSIVE = 16, /* A delete with this flag also deletes all keys below its key. */
	/* A put or delete fails with -ECANCELED if its file has changed after the revision `limit`
	 * (struct command_checks). Release 0.9.0 refuses this flag. */
	REQUEST_IF_UNCHANGED = 32
};

enum change_question {
	/* Asks for the paths that each save has changed, newest save first. */
	ASK_LOG,
	/* Asks for the paths that one revision has changed. Each is compared with its state before
	 * the save that led up to that change. */
	ASK_REVISION,
	/* Asks for the different contents that a file has had, each with the revision that first
	 * stored it. */
	ASK_CONTENTS,
	/* Asks for the paths that `tallyctl undo PATH` must restore to revert the last save. */
	ASK_UNDO_PATH,
	/* Asks for the paths that `tallyctl undo` must restore to revert a given revision. */
	ASK_UNDO_REVISION,
};

/* What the client searches for in a SAVES. An empty field admits all. These are only hints:
 * the node may omit changes that fail them, but never the first one of a page. */
struct change_filter {
	struct span message; /* A part of the message. */
	struct span user;    /* The name of the author, or of the user who logged in. */
	struct span node;
};

/* The parameters of a LOG or SAVES request. `sub` is the first unread change in the starting
 * revision. The listing ends before the revision `since` or the time `since_ns`. */
struct change_query {
	uint8_t question; /* SAVES: an enum change_question. */
	uint32_t sub;
	uint64_t since;
	int64_t since_ns;
	struct change_filter filter; /* It travels apart from the other fields. */
};
void change_query_encode(struct writer *w, const struct change_query *q);
/* Returns -EBADMSG if the input is malformed. */
int change_query_decode(struct span bytes, struct change_query *out);

/* A request sets only the fields of its type (enum request_type). The others stay zero. */
struct rpc_request {
	uint8_t type;
	uint8_t flags;
	struct span key;
	/* A revision. GET, WATCH, LOG, SAVES, TREE and REVISION take 0 for the current one. */
	uint64_t rev;
	uint64_t limit;   /* GET, LOG, SAVES: the maximum count, or 0 for all. */
	struct span from; /* GET of a prefix, TREE, SNAPSHOT: where the page starts, or empty. */

	/* --- Reads of files and history. --- */
	bool needs_quorum; /* GET */
	/* GET: only asks whether the node has a quorum. Leave all other fields zero. The node sees
	 * a GET of a dummy key with `needs_quorum`, so -ENOENT means yes too. */
	bool only_checks_quorum;
	bool reads_part;           /* GET of one key */
	uint64_t offset;           /* With `reads_part`. */
	uint64_t wait_ms;          /* WATCH, MIRROR_RESET */
	uint32_t sub;              /* WATCH: the first unread event of `rev`. */
	bool has_sub;              /* WATCH: the decoder has found a `sub`, even if it is 0. */
	struct change_query query; /* LOG, SAVES */
	bool omits_query; /* LOG: sends no `query`, which the node takes as a zeroed one. */
	/* The decoder has found an invalid `sub` in a WATCH, or an invalid `query` in a SAVES. */
	bool is_malformed;
	/* The decoder has found that a client older than 0.9.0 would misread the answer. */
	bool is_from_old_client;
	uint64_t other_rev;   /* TREE */
	struct span entries;  /* TREE */
	struct span versions; /* VERSIONS */
	uint64_t time_ns;     /* REVISION: a time since 1970. */

	/* --- Writes. --- */
	struct author author; /* The user who makes the change. It is sent if it is `known`. */
	struct span value;    /* PUT, REGISTER */
	struct span step;     /* DRAFT */
	struct span cuts;     /* CUT */
	struct span renamed;  /* CUT_PLAN: see struct cut_target. */
	uint64_t lease_id;    /* LEASE_GRANT, LEASE_REVOKE, LEASE_KEEPALIVE, DRAFT, PUT */
	uint64_t ttl_s;       /* LEASE_GRANT, TOKEN, MIRROR_KEY */

	/* --- Administration. --- */
	uint64_t detail;      /* STATUS: an enum status_detail. */
	bool wants_report;    /* MEMBER_LIST */
	struct span address;  /* MEMBER_ADD, MEMBER_UPDATE: HOST:PORT. */
	bool stays_learner;   /* MEMBER_ADD */
	bool force;           /* MEMBER_DOWN */
	uint64_t snapshot_id; /* SNAPSHOT */
	uint64_t page_number; /* SNAPSHOT */
	bool releases;        /* SNAPSHOT */
	struct span paths;    /* MIRROR_KEY, MIRROR_ISSUE: see store/command/paths.h. */
	uint64_t member_id;   /* FLEET */
	uint64_t cursor;      /* FLEET */
	uint64_t expires_ns;  /* REGISTER */
	uint64_t first_page;  /* REGISTRY */
	uint64_t end_page;    /* REGISTRY */
};

enum kv_flag { KV_DELETED = 1, KV_RENAMED = 2 };

struct kv {
	union {
		struct span key;
		struct span message; /* SAVES */
	};
	union {
		uint64_t create_revision;
		uint64_t occurrences; /* VERSIONS */
	};
	uint64_t mod_revision;
	uint32_t version;
	uint32_t mode; /* The file type and permission bits, as in st_mode. */
	uint8_t flags;
	uint64_t size;
	int64_t mtime_ns;
	union {
		struct span
			value; /* The content of the file. It is empty with REQUEST_KEYS_ONLY. */
		struct span renamed_to; /* WATCH: the new key of a rename, or empty. */
	};
};

/* One change of a key, as a kv of a LOG response describes it. */
struct log_event {
	uint64_t revision;
	int64_t time_ns;
	struct author author;
	struct span message;
	struct span key;
	/* The new key of a rename, or empty. One of the two keys may be outside the path. */
	struct span to;
};

enum response_flag {
	PROTOCOL_MORE = 1,
	/* A member sets this in a listing, because tallyctl 0.9.0 publishes no owners otherwise. */
	PROTOCOL_STORES_OWNERS = 2,
	/* CUT_PLAN: messages stay, because some member is too old to erase them. */
	PROTOCOL_KEEPS_MESSAGES = 4
};

struct response {
	uint8_t type; /* The type of the request that this response answers. */
	uint8_t flags;
	int error; /* The result of the request: 0 or a negative errno. */
	/* The revision at which a read was served, or the revision that a write has made. */
	uint64_t revision;
	/* The number of keys, leases or members that were listed, written or deleted. */
	uint64_t count;
	/* WATCH, LOG, SAVES: the offset within `revision` at which to continue. */
	uint64_t next_sub;
	uint64_t next_page;  /* REGISTRY */
	uint64_t mount_id;   /* STATUS */
	uint64_t present_ns; /* REVISION */
	uint64_t ttl_s;      /* LEASE_GRANT, LEASE_KEEPALIVE */
	uint64_t expires_s;  /* TOKEN, MIRROR_KEY */
	/* One line that explains an error. On success, the payload depends on the request type. */
	struct span text;
	struct span warning;         /* HEALTH */
	struct span expired_leases;  /* LEASE_LIST */
	struct span paths_to_record; /* MIRROR_KEY */
	/* Only the client knows whether a response to SNAPSHOT is the first, hence the unions. */
	union {
		uint64_t snapshot_id; /* The first response to SNAPSHOT. */
		uint64_t checksum;    /* The later responses to SNAPSHOT. */
	};
	union {
		struct span backup_settings; /* The first response to SNAPSHOT. */
		struct span next;            /* Where the next page of a listing starts. */
	};
	struct kv *kvs; /* The keys and values of the response. response_done frees this array. */
	uint32_t kvs_count;
};

/* What a type of request reads or changes, which determines when a node may serve it. */
enum request_access {
	/* The request reads no files. Even a node that has diverged serves it. */
	READS_NODE,
	/* The request reads replicated data. A node refuses it if it has diverged, and refuses a
	 * serial request until it has caught up. */
	READS_STORE,
	/* The request reads files or their history. It is refused like READS_STORE. Without a read
	 * barrier, it waits for held saves (store/tables/README.md). A mirror with
	 * consistency=serial makes it serial. */
	READS_FILES,
	WRITES_STORE,   /* The request becomes a command that makes no revision. */
	WRITES_FILES,   /* The request can make or erase revisions, so it names its author. */
	WRITES_MEMBERS, /* The request changes the membership or the leader. */
};

/* Whether a read must first pass a read barrier, which makes it linearizable. */
enum request_barrier { BARRIER_NEVER, BARRIER_UNLESS_SERIAL, BARRIER_ALWAYS };

/* Describes one type of request. The table of all types is in request_info.c. */
struct request_info {
	const char *name; /* The name for logs and metrics. */
	enum request_access access;
	enum request_barrier barrier;
	/* Why a mirror refuses the type, or NULL if a mirror serves it. */
	const char *refusal;
};

/* Describes a request type. An unknown type gets the row of type 0, whose name is "malformed". */
const struct request_info *request_info(uint8_t type);
const char *request_type_name(uint8_t type);
/* Returns true if requests of this type change the store, and so must be sent at most once. */
bool request_writes(uint8_t type);

void request_encode(struct writer *w, const struct rpc_request *r);
/* Decodes a request. The spans in *out point into `bytes`. */
int request_decode(struct span bytes, struct rpc_request *out);

/* A request as it travels, in general-purpose fields. Only the codec and its tests need it. */
struct request_frame {
	uint8_t type;
	uint8_t flags;
	uint64_t first;
	uint64_t second;
	struct span key;
	struct span from;
	struct span value;
};
void request_frame_encode(struct writer *w, const struct request_frame *f);
int request_frame_decode(struct span bytes, struct request_frame *out);

/*
 * Encodes the header of a response, and ignores r->kvs. The server encodes the r->kvs_count
 * key-value entries separately, and sends them after the header in the same message.
 */
void response_encode_head(struct writer *w, const struct response *r);
/*
 * Encodes one key-value entry of a response, and reserves `value_size` bytes for its value. Returns
 * the place for the value, which is valid until the next write to `w`.
 */
void *kv_encode(struct writer *w, const struct kv *kv, uint32_t value_size);
/* Encodes the value of a kv for LOG. `author` is already encoded, as the store has it. */
void log_value_encode(struct writer *w, struct span renamed_to, struct span author,
		      const char *message);
/* Borrows from `kv`. What is missing or malformed is empty, or AUTHOR_NOBODY. */
struct log_event log_event_decode(const struct kv *kv);
/* Makes a LOG request ask for the page after `page`. Returns true if there is one. */
bool log_request_advance(struct rpc_request *r, const struct response *page);
/* Decodes a response. Its spans point into `bytes`. Free its array of kvs with response_done. */
int response_decode(struct span bytes, struct response *out);
/* Frees a decoded response. A zeroed response is allowed. */
void response_done(struct response *r);

/* --- key prefixes --- */

/* Returns true if a valid key (a relative path) could begin with `prefix`. A prefix may be empty,
 * and its last component may be incomplete, so only the length of that one is checked. */
bool prefix_valid(struct span prefix);
/* Writes the first key after all keys with this prefix into `end`, which needs prefix.size bytes,
 * by incrementing the last byte below 0xff. Returns its length, or 0 if the range has no end. */
size_t prefix_end(struct span prefix, char *end);

#endif
