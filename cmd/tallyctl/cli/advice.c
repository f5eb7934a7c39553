/* Suggests the right command or option when a user mistypes one, or "guesses" one from git,
 * systemctl, journalctl or etcdctl. A suggestion is only printed, never run. */
#include "cmd/tallyctl/cli/advice.h"

#include "cmd/lib/suggest.h"
#include "cmd/tallyctl/cli/topics.h"

#include <string.h>

struct guess {
	const char *words; /* The guesses, each between blanks. */
	const char *advice;
};

static const struct guess command_guesses[] = {
	{" history reflog changes whatchanged audit versions ", "use tallyctl log"},
	{" revert checkout redo ", "use undo, rollback, or pull --force"},
	{" restore ", "for a backup, use init --from FILE MOUNTPOINT; for files, use undo, "
		      "rollback, or pull --force"},
	{" reset ", "use undo, rollback, leave, or mirror reset"},
	{" annotate who ", "use tallyctl blame FILE"},
	{" commit push apply deploy import ", "save in the mount, or use tallyctl publish"},
	{" fetch sync ", "use pull for a copy, or see status"},
	{" copies adopted managed ", "use adopt without arguments to list the copies"},
	{" list ", "use adopt for copies, or member, mirror, token or lease list"},
	{" discard ", "use pull --force with the path of the edits"},
	{" abandon detach disown unmanage unshare ", "use unadopt"},
	{" add ", "use adopt for files, token or member add"},
	{" clone ", "use token on a member, and then join here"},
	{" start mount up ", "use systemctl start tallyfs@NAME"},
	{" stop down kill shutdown ", "use systemctl stop tallyfs@NAME"},
	{" umount unmount ", "use systemctl stop tallyfs-keeper@NAME"},
	{" restart ", "use systemctl restart tallyfs@NAME"},
	{" enable ", "use systemctl enable tallyfs@NAME"},
	{" disable ", "use systemctl disable, or etcd-auth disable"},
	{" logs journal ", "use log, or journalctl -u tallyfs@NAME"},
	{" info members nodes peers leader is-active ", "use tallyctl status"},
	{" endpoint health hash ", "use status --health, --hash or --raw"},
	{" check fsck verify alarm ", "use tallyctl doctor"},
	{" ls ", "use ls in the mount, or get --prefix"},
	{" cat read ", "use tallyctl get KEY"},
	{" set write edit ", "save in the mount, or use put KEY VALUE"},
	{" rm delete ", "use tallyctl del KEY"},
	{" tail follow ", "use tallyctl watch KEY"},
	{" gc prune vacuum defrag compaction ", "see tallyctl help history"},
	{" elect ", "see tallyctl help lock"},
	{" unlock lslocks ", "use tallyctl locks, or help programs"},
	{" uninit deinit unjoin destroy ", "see tallyctl help leave"},
	{" txn user role auth ", "use etcdctl; see tallyctl help etcd"},
	{" config ", "see tallyctl help options"},
	{0},
};

/* Here the advice is an option, which is given only to a command that has it. */
static const struct guess option_guesses[] = {
	{" o w format write-out porcelain ", "json"},
	{" n lines max-count ", "limit"},
	{" n check ", "dry-run"},
	{" r R rf ", "recursive"},
	{" r R recursive ", "prefix"},
	{" f w follow ", "watch"},
	{" f force y ", "yes"},
	{" after from ", "since"},
	{" U before to ", "until"},
	{" G pickaxe ", "search"},
	{" stat name-only name-status ", "keys-only"},
	{" author committer ", "user"},
	{" revision ", "rev"},
	{" H host ", "endpoints"},
	{" command-timeout dial-timeout ", "timeout"},
	{0},
};

static bool guess_matches(const struct guess *g, const char *word)
{
	char padded[80];

	snprintf(padded, sizeof(padded), " %s ", word);
	return strstr(g->words, padded) != NULL;
}

/* Writes "COMMAND word" for each command with that subcommand, or else the closest name, if any. */
static void suggest_command(const char *word, char *out, size_t size)
{
	struct suggestion s = {.typed = word};
	size_t used = 0;

	for (size_t i = 0; ctl_commands()[i] && used < size; i++) {
		if (ctl_command_has_action(ctl_commands()[i], word))
			used += (size_t)snprintf(out + used, size - used, "%s%s %s",
						 used ? " or " : "", ctl_commands()[i]->name, word);
		suggestion_consider(&s, ctl_commands()[i]->name);
	}
	suggestion_consider(&s, "help");
	suggestion_consider(&s, "version");
	for (const struct topic *t = topics; t->path; t++)
		suggestion_consider(&s, topic_name(t));
	if (used == 0 && s.best)
		snprintf(out, size, "%s%s",
			 !ctl_command_find(s.best) && topic_find(s.best) ? "help " : "", s.best);
}

void advise_command(const char *word, const char *problem)
{
	const struct guess *g = command_guesses;
	char meant[128] = "";

	while (g->words && !guess_matches(g, word))
		g++;
	suggest_command(word, meant, sizeof(meant));
	if (g->words)
		ctl_message("%s: %s: %s", word, problem, g->advice);
	else if (meant[0])
		ctl_message("%s: %s: did you mean %s?", word, problem, meant);
	else
		ctl_message("%s: %s: try tallyctl help all", word, problem);
}

static void consider_options(struct suggestion *s, const struct ctl_option *row)
{
	for (; row && row->name; row++)
		if (row->help)
			suggestion_consider(s, row->name);
}

/* Returns the visible option in the table `row` that other tools call `typed`, or NULL. */
static const char *guess_option(const char *typed, const struct ctl_option *row)
{
	for (; row && row->name; row++)
		for (const struct guess *g = option_guesses; row->help && g->words; g++)
			if (guess_matches(g, typed) && strcmp(g->advice, row->name) == 0)
				return row->name;
	return NULL;
}

/* Returns the option that was probably meant, or NULL. A known guess beats a similar spelling, and
 * the command's own options beat the common ones. */
static const char *suggest_option(const char *typed, const struct ctl_option *own)
{
	struct suggestion s = {.typed = typed};
	const char *guessed = guess_option(typed, own);

	if (!guessed)
		guessed = guess_option(typed, ctl_common_options);
	consider_options(&s, own);
	consider_options(&s, ctl_common_options);
	return guessed ? guessed : s.best;
}

void advise_option(const struct ctl_command *command, const char *typed, char *out, size_t size)
{
	const char *start = typed + strspn(typed, "-");
	const bool is_number = ctl_number_parse(typed + 1, &(uint64_t){0}); /* As in `log -3`. */
	char name[64];

	snprintf(name, sizeof(name), "%.*s", (int)strcspn(start, "="), start);
	const char *meant = suggest_option(name, command ? command->options : NULL);
	if (command && command->missing_option.name &&
	    strcmp(name, command->missing_option.name) == 0)
		snprintf(out, size, "unknown option: %s", command->missing_option.advice);
	else if (meant)
		snprintf(out, size, "unknown option: did you mean --%s?", meant);
	else if (is_number && command && command->reads_history)
		snprintf(out, size, "to see the last changes, run tallyctl log -n %.9s", start);
	else if (is_number)
		snprintf(out, size,
			 "to count versions back, read NAME@%.9s, or give rollback a path "
			 "and "
			 "%.9s",
			 typed, typed);
	else if (command)
		snprintf(out, size, "unknown option: see the usage in tallyctl help %s",
			 command->name);
	else
		snprintf(out, size, "unknown option: try tallyctl help all");
}
