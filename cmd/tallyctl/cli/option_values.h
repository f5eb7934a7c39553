/* option_values.h: parsers for the values of options. */
#ifndef TALLY_CMD_TALLYCTL_CLI_OPTION_VALUES_H
#define TALLY_CMD_TALLYCTL_CLI_OPTION_VALUES_H

#include "cmd/tallyctl/ctl.h"

/* Puts "TEXT: WHAT" into o->wrong, unless that holds an earlier error. */
void option_error(struct ctl_options *o, const char *what, const char *text);
/* Parses a duration above 0 and of at most a day, into nanoseconds. */
bool option_duration_parse(const char *text, int64_t *out);

/* Each function stores the option of its name, and returns false if the value is malformed. */
bool option_set_etcd_root(struct ctl_options *o, const char *text);
bool option_set_options(struct ctl_options *o, const char *text);
bool option_set_endpoints(struct ctl_options *o, const char *text);
bool option_set_balance(struct ctl_options *o, const char *text);
bool option_set_timeout(struct ctl_options *o, const char *text);
bool option_set_output(struct ctl_options *o, const char *text);
bool option_set_rev(struct ctl_options *o, const char *text);
bool option_set_consistency(struct ctl_options *o, const char *text);
bool option_set_before(struct ctl_options *o, const char *text);
bool option_set_settle(struct ctl_options *o, const char *text);
bool option_set_ttl(struct ctl_options *o, const char *text);
bool option_set_lines(struct ctl_options *o, const char *text);
bool option_set_since(struct ctl_options *o, const char *text);
bool option_set_until(struct ctl_options *o, const char *text);
bool option_set_confirm(struct ctl_options *o, const char *text);
bool option_set_message(struct ctl_options *o, const char *text);
bool option_set_chown(struct ctl_options *o, const char *text);
bool option_set_chmod(struct ctl_options *o, const char *text);
bool option_set_exclude(struct ctl_options *o, const char *text);
bool option_set_reload(struct ctl_options *o, const char *text);
bool option_set_restart(struct ctl_options *o, const char *text);
bool option_set_recipe(struct ctl_options *o, const char *text);
bool option_set_mirror(struct ctl_options *o, const char *text);
bool option_set_only(struct ctl_options *o, const char *text);

#endif
