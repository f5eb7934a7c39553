/* Tests what the packages do after an installation (cmd/packaging/system/hooks.sh). The steps are
 * in package_hooks.sh, and work on a temporary root directory. */
#include "tests/lib/run.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

static void assert_prints(const char *script, const char *expected)
{
	struct run_result r;

	run_shell(&r, "command -v systemctl");
	const int is_missing = r.status;
	run_result_free(&r);
	if (is_missing) {
		printf("# skip: systemctl is missing\n");
		skip();
	}
	run_shell(&r, ". tests/unit/cmd/package_hooks.sh; %s", script);
	assert_string_equal(r.err, "");
	assert_string_equal(r.out, expected);
	assert_int_equal(r.status, 0);
	run_result_free(&r);
}

static void an_upgrade_replaces_each_enabled_snapshot_timer(void **state)
{
	(void)state;
	assert_prints("enable_old a; enable_old b; upgrade; upgrade; ls timers.target.wants",
		      "tallyfs-backup@a.timer replaces tallyfs-snapshot@a.timer\n"
		      "tallyfs-backup@b.timer replaces tallyfs-snapshot@b.timer\n"
		      "tallyfs-backup@a.timer\ntallyfs-backup@b.timer\n");
}

static void an_upgrade_enables_no_timer_that_was_disabled(void **state)
{
	(void)state;
	assert_prints("drop_in snapshot@a.service old; upgrade; find . -name '*backup*'", "");
}

/* Without a drop-in that sets KEEP=, the new timer would delete all but 14 backups. */
static void the_new_timer_gets_the_drop_ins_of_the_old_one(void **state)
{
	(void)state;
	assert_prints("enable_old a; drop_in snapshot@a.service old;"
		      "drop_in snapshot@.timer common; drop_in backup@a.service new;"
		      "upgrade >/dev/null; grep -r = tallyfs-backup@* | LC_ALL=C sort",
		      "tallyfs-backup@a.service.d/override.conf:Description=old\n"
		      "tallyfs-backup@a.service.d/override.conf~:Description=new\n"
		      "tallyfs-backup@a.timer.d/override.conf:Description=common\n");
}

static void an_upgrade_names_the_key_files_whose_key_changes(void **state)
{
	(void)state;
	assert_prints("changed_keys; write_keys_of_all_kinds; changed_keys",
		      "/etc/tallyfs/comment.key\n/etc/tallyfs/mark.key\n/srv/blank\n/srv/crlf\n");
}

static void an_installation_creates_the_group_for_programs_once(void **state)
{
	(void)state;
	assert_prints("install_twice", "root\ntallyfs-apps\n");
}

static void a_purge_makes_each_mount_point_mutable(void **state)
{
	(void)state;
	assert_prints("release_mount_points; release_two_mount_points",
		      "-i /etc/shared/.\n-i /srv/two words/.\n");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(an_upgrade_replaces_each_enabled_snapshot_timer),
		cmocka_unit_test(an_upgrade_enables_no_timer_that_was_disabled),
		cmocka_unit_test(the_new_timer_gets_the_drop_ins_of_the_old_one),
		cmocka_unit_test(an_upgrade_names_the_key_files_whose_key_changes),
		cmocka_unit_test(an_installation_creates_the_group_for_programs_once),
		cmocka_unit_test(a_purge_makes_each_mount_point_mutable),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
