/* The table of typed fields. */
#include "cmd/tallyctl/fields.h"

#include <jansson.h>
#include <string.h>

static const char *const names[VALUE_TYPES] = {
	[VALUE_BOOLEAN] = "adopted auth changed confirmed created current healthy more old_key "
			  "once partial private "
			  "rolling",
	[VALUE_NUMBER] =
		"added applied_index behind_count catch_up_percent changes checks clock_offset_ms "
		"commit_index compact_revision confirm_seconds count create_revision "
		"current_count data_bytes db_bytes deleted deleted_revision disk_bytes "
		"disk_free_bytes dropped_saves dropped_seconds_ago end exit_status failed_reads "
		"faults frames_foreign frames_forged frames_malformed frames_replayed "
		"frames_unsealed gid handled heard_ms heard_seconds history_bytes "
		"history_seconds inode "
		"installed jumps key_version keys lag lease_count level login_uid lost_locks "
		"majority_round_trip_us marked_files match mod_revision modified old_key_count "
		"pid put raft_index received_bytes requests_refused requests_replayed revision "
		"roles round_trip_us seconds_since_current silent_count since_current_ms size "
		"skipped start term uid undone used_bytes users wal_bytes warnings",
	[VALUE_STRING] =
		"address check checksum clock_offsets cluster_id command consistency degraded "
		"dropped_reasons edits endpoint error event format hash health health_code history "
		"history_code id joined "
		"kept key kind label leader lease left line local login max_time message mode "
		"mountpoint name node owner owners path read_lease reason remedy result revoked "
		"role state test to token type upstream user value verdict verify version warning "
		"what",
	[VALUE_TIME] = "deadline expires mtime time",
	[VALUE_OBJECT] = "mirror mirrors new old status",
	[VALUE_NUMBERS] = "unconfirmed",
	[VALUE_STRINGS] =
		"behind differs exclude expired forgotten leases marked_paths paths reload restart "
		"silent unanswered",
	[VALUE_OBJECTS] = "copies files findings kvs locks members pending_rollbacks unsaved",
};

/* Returns an object that maps each name to its type, because a listing has millions of fields. */
static json_t *index_names(void)
{
	json_t *index = json_object();

	for (int type = VALUE_BOOLEAN; type < VALUE_TYPES; type++)
		for (const char *at = names[type]; *at; at += strspn(at, " ")) {
			const size_t size = strcspn(at, " ");
			json_object_setn_new(index, at, size, json_integer(type));
			at += size;
		}
	return index;
}

enum value_type field_type(const char *name)
{
	static json_t *index;

	if (!index)
		index = index_names();
	return (enum value_type)json_integer_value(json_object_get(index, name));
}
