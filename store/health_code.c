/* health.c: names the health codes. */
#include "store/health_code.h"

#include <string.h>

static const char *const names[] = {
	"unknown",       "split_brain",     "disk_stalled", "ok",           "member_full",
	"history_quota", "history_disk",    "keeper_dead",  "no_leader",    "stale_reads",
	"wrong_secret",  "unresolved",      "joining",      "refused",      "removed",
	"catching_up",   "two_clusters",    "wrong_clock",  "disk_full",    "quorum_full",
	"quota_reached", "commits_stalled", "behind",       "disk_failed",  "damaged",
	"diverged",      "log_too_old",     "no_upstream",  "key_refused",  "upstream_behind",
	"other_history", "erasing",         "quorum_lost",  "kept_changes", "unsaved"};
_Static_assert(sizeof(names) / sizeof(*names) == HEALTH_CODES, "one name per code, in order");

/* Besides HEALTH_OK, these codes are only warnings: the node still serves normally. */
bool health_is_ok(enum health_code code)
{
	return code == HEALTH_OK || code == HEALTH_MEMBER_FULL || code == HEALTH_HISTORY_QUOTA ||
	       code == HEALTH_HISTORY_DISK || code == HEALTH_KEEPER_DEAD ||
	       code == HEALTH_ERASING || code == HEALTH_KEPT_CHANGES || code == HEALTH_UNSAVED;
}

const char *health_name(enum health_code code)
{
	return names[code < HEALTH_CODES ? code : HEALTH_UNKNOWN];
}

enum health_code health_from_name(const char *name)
{
	for (enum health_code code = 0; code < HEALTH_CODES; code++)
		if (strcmp(name, names[code]) == 0)
			return code;
	return HEALTH_UNKNOWN;
}

const char *health_warning_text(const char *text)
{
	const size_t size = strlen(STORE_WARNING);

	return strncmp(text, STORE_WARNING, size) == 0 ? text + size : text;
}
