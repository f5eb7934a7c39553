/* health.c: names the health codes, and derives them from the texts of version 0.7.0. */
#include "store/health.h"

#include <fnmatch.h>
#include <string.h>

static const char *const names[] = {
	"unknown",       "split_brain",     "disk_stalled", "ok",          "member_full",
	"history_quota", "history_disk",    "keeper_dead",  "no_leader",   "stale_reads",
	"wrong_secret",  "unresolved",      "joining",      "refused",     "removed",
	"catching_up",   "two_clusters",    "wrong_clock",  "disk_full",   "quorum_full",
	"quota_reached", "commits_stalled", "behind",       "disk_failed", "damaged",
	"diverged",      "log_too_old",     "no_upstream",  "key_refused", "upstream_behind",
	"other_history"};
_Static_assert(sizeof(names) / sizeof(*names) == HEALTH_CODES, "one name per code, in order");

bool health_is_ok(enum health_code code)
{
	return code == HEALTH_OK || code == HEALTH_MEMBER_FULL || code == HEALTH_HISTORY_QUOTA ||
	       code == HEALTH_HISTORY_DISK || code == HEALTH_KEEPER_DEAD;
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

enum health_code health_from_old_text(const char *text)
{
	/* The first match wins. A disk's path can contain any phrase, so it is matched early. */
	static const struct {
		const char *pattern;
		enum health_code code;
	} texts[] = {
		{"ok", HEALTH_OK},
		{"ok, but the history * the quota *", HEALTH_HISTORY_QUOTA},
		{"ok, but the history *", HEALTH_HISTORY_DISK},
		{"ok, but the keeper *", HEALTH_KEEPER_DEAD},
		{"ok, but *", HEALTH_MEMBER_FULL},
		{"split brain*", HEALTH_SPLIT_BRAIN},
		{"no leader: other nodes refuse *", HEALTH_WRONG_SECRET},
		{"no leader*", HEALTH_NO_LEADER},
		{"no quorum has free space*", HEALTH_QUORUM_FULL},
		{"removed from *", HEALTH_REMOVED},
		{"catching up*", HEALTH_CATCHING_UP},
		{"not following: the disk of * has failed: *", HEALTH_DISK_FAILED},
		{"not following: the disk of *", HEALTH_DISK_FULL},
		{"not following: * is revoked*", HEALTH_KEY_REFUSED},
		{"not following: * refuses this key*", HEALTH_KEY_REFUSED},
		{"not following: * belongs to another cluster*", HEALTH_OTHER_HISTORY},
		{"not following: * has another history*", HEALTH_OTHER_HISTORY},
		{"not following: * is behind this mirror*", HEALTH_UPSTREAM_BEHIND},
		{"not following: *", HEALTH_NO_UPSTREAM},
	};

	for (size_t i = 0; i < sizeof(texts) / sizeof(*texts); i++)
		if (fnmatch(texts[i].pattern, text, 0) == 0)
			return texts[i].code;
	return HEALTH_UNKNOWN;
}

const char *health_warning_text(const char *text)
{
	const size_t size = strlen(STORE_WARNING);

	return strncmp(text, STORE_WARNING, size) == 0 ? text + size : text;
}
