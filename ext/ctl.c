/* ctl.c: lists the features' commands of tallyctl, for cmd/tallyctl/ext.h. */
#include "cmd/tallyctl/ext.h"

extern const struct ctl_command init_command, token_command, join_command, leave_command,
	adopt_command, edit_command, pull_command, unadopt_command, on_change_command,
	doctor_command, mirror_command, etcd_auth_command;

const struct ext_command *ext_commands(void)
{
	static const struct ext_command commands[] = {
		{&init_command, .before = "publish"},
		{&token_command, .before = "publish"},
		{&join_command, .before = "publish"},
		{&leave_command, .before = "publish"},
		{&adopt_command, .before = "publish"},
		{&edit_command, .before = "publish"},
		{&pull_command, .before = "watch"},
		{&unadopt_command, .before = "watch"},
		{&on_change_command, .before = "watch"},
		{&doctor_command, .before = "locks"},
		{&mirror_command, .before = "backup"},
		{&etcd_auth_command, .before = "get"},
		{0},
	};

	return commands;
}
