/* Tests how a machine becomes a mirror: keys, tokens, join, and the other commands on a mirror.
 *
 * The shell functions are in test_mirror_setup.sh. `machine NAME join|init` sets up a machine with
 * the mount point NAME, `ctl_on NAME` runs tallyctl there, and `token` prints a join token of n1. A
 * mirror's key has a label, such as site/web below site, and may be limited with --only.
 * assert_fails takes the exit status and a part of the message.
 *
 * - In scripts, $m1 is the mount of node n1, $d1 its data directory, and ctl1 runs tallyctl on it.
 * - assert_script_prints requires success and exactly the given output.
 * - $ctl is the path of tallyctl.
 * - SCRIPT_OF_THIS_TEST runs the shell function that has the test's name.
 * - `remedy BEFORE [AFTER]` runs the command that the message in the file "said" proposes between
 *   those patterns. */
#include "store/config.h"
#include "tests/lib/files.h"
#include "tests/lib/shell_tests.h"

#include <stdio.h>
#include <string.h>

enum { N1 }; /* Node indexes. */

static struct cluster *c;

static void assert_prints(const char *script, const char *out)
{
	assert_script_prints(c, script, out);
}

static void assert_fails(const char *script, int status, const char *words)
{
	assert_script_fails(c, script, status, words);
}

/* Starts no node. The scripts get four free ports and the version from prelude.sh. */
static void create_test_directory(void)
{
	skip_unless_mounts_work();
	c = cluster_new(1, DEFAULT_OPTIONS);
	const char *variables =
		formatted("port1=%d port2=%d port3=%d port4=%d version=%s", free_port(),
			  free_port(), free_port(), free_port(), TALLYFS_VERSION);
	assert_int_equal(file_write(path("%s/prelude.sh", c->dir),
				    formatted("%s%s", SCRIPT_REMEDY, variables)),
			 0);
}

enum client_port { NO_CLIENT_PORT, WITH_CLIENT_PORT };

/* Starts a member with the files a/f, a/x/f and b/f. Its client address is in the file "client". */
static void start_member(enum client_port client)
{
	char script[256];

	create_test_directory();
	cluster_secret(c);
	c->nodes[N1].client_port = client == WITH_CLIENT_PORT ? free_port() : 0;
	cluster_start(c);
	snprintf(script, sizeof(script),
		 "mkdir -p $m1/a/x $m1/b; for d in a a/x b; do echo $d >$m1/$d/f; done\n"
		 "echo 127.0.0.1:%d >client",
		 c->nodes[N1].client_port);
	assert_prints(script, "");
}

static struct cluster *only_a_directory(void)
{
	create_test_directory();
	return c;
}

static struct cluster *member_with_client_port(void)
{
	start_member(WITH_CLIENT_PORT);
	return c;
}

static int stop_machines(void **state)
{
	struct run_result r;

	if (c) {
		script_run(c, &r, "stop_all_nodes");
		run_result_free(&r);
	}
	c = NULL;
	return cluster_teardown(state);
}

static void mirror_key_is_stable_until_revoked_and_checks_its_arguments(void **state)
{
	(void)state;
	start_member(NO_CLIENT_PORT);
	SCRIPT_OF_THIS_TEST(c);
	assert_fails("ctl1 mirror key web --only nginx >k", /*status=*/0,
		     "nginx does not exist yet");
	assert_fails("ctl1 mirror key web --only /etc/nginx", /*status=*/1,
		     "not in a tallyfs mount");
	assert_fails("ctl1 mirror key web --only a/../b", /*status=*/1, "not a valid key");
	assert_fails("ctl1 mirror key web --only ''", /*status=*/2, "--only");
	assert_fails("ctl1 mirror key web --only .", /*status=*/1, "/ for everything");
	assert_fails("ctl1 mirror key 'a b'", /*status=*/2, "not a label");
	assert_fails("ctl1 mirror key site/web", /*status=*/1, "tallyctl mirror key site first");
	assert_fails("ctl1 mirror key site --only a >k; ctl1 mirror key site/web --only b",
		     /*status=*/1, "beyond");
	assert_fails("ctl1 mirror revoke wep", /*status=*/1, "did you mean web?");
	assert_prints("ctl1 mirror revoke site/unknown", "revoked site/unknown\n");
	assert_fails("ctl1 token --only a", /*status=*/2, "needs --mirror");
	assert_fails("ctl1 token --mirror web", /*status=*/1, "add client=");
	assert_fails("chmod 600 k; ctl1 --secret k status", /*status=*/2, "this is a mirror's key");
}

/* A cluster that had forgotten the revocation would issue the old key again. */
static void mirror_key_revocations_survive_restore_and_recover(void **state)
{
	(void)state;
	start_member(NO_CLIENT_PORT);
	assert_prints("ctl1 mirror key web >old; ctl1 mirror revoke web; ctl1 mirror key web >new\n"
		      "ctl1 snapshot save snap; ctl1 snapshot restore snap restored.data",
		      NULL);
	assert_int_equal(node_terminate(c, N1), 0);
	assert_prints("ctl1 recover $d1 >/dev/null 2>&1", "");
	node_start(c, N1);
	assert_prints("ctl1 mirror key web | cmp - new", "");
	assert_int_equal(node_terminate(c, N1), 0);
	assert_prints("rm -r $d1; mv restored.data $d1", "");
	node_start(c, N1);
	assert_prints("ctl1 mirror key web | cmp - new", "");
}

/* The token in the file t is valid until its label is revoked, and the one in "brief" for a second.
 * At the end, with the member down, a new machine can't join, but w1 can start again. */
static void a_mirror_token_joins_many_machines_until_it_expires_or_is_revoked(void **state)
{
	(void)state;
	start_member(WITH_CLIENT_PORT);
	assert_prints("join_w1_and_w2_with_token_t", "");
	assert_fails("machine w3 join $(cat t) --witness", /*status=*/2, "does not vote");
	assert_fails("machine w3 join $(cat t) --replace n1", /*status=*/2, "replaces no member");
	assert_fails("machine w3 join $(cat t) --address 127.0.0.1", /*status=*/2,
		     "needs no address");
	assert_prints("assert_an_expired_token_still_restarts_w1", "");
	assert_fails("machine w3 join $(cat brief)", /*status=*/1, "has expired");
	assert_fails("ctl1 mirror revoke web >/dev/null; machine w3 join $(cat t)", /*status=*/1,
		     "was revoked");
	assert_fails("machine w1 join $(cat t)", /*status=*/1, "was revoked");
	assert_prints("assert_a_new_token_revives_w1_but_not_w2", "");
	assert_int_equal(node_terminate(c, N1), 0);
	assert_fails("machine w3 join $(cat t)", /*status=*/3, "cannot reach");
	assert_prints("stop w1.data; machine w1 join $(cat t) >/dev/null; cat w1/a/f", "new\n");
}

/* The mirror site has the path a, and feeds web, which has a/x. It can derive keys only within its
 * own label and paths. Tokens from before the rotation are void. */
static void a_relay_mirror_issues_keys_and_survives_a_cluster_key_rotation(void **state)
{
	(void)state;

	start_member(WITH_CLIENT_PORT);
	assert_prints("join_site_and_then_web_below_it", "");
	assert_fails("ctl_on site mirror key site/web --only b", /*status=*/1, "beyond");
	assert_fails("ctl_on site mirror key web", /*status=*/1, "below its own label");
	assert_fails("ctl_on site mirror revoke site/web", /*status=*/1, "mirror");
	assert_fails("ctl_on site token --mirror site/web", /*status=*/1, "on a member");
	assert_fails("ctl_on site token", /*status=*/1, "on a member");
	assert_prints("rotate_cluster_key_and_assert_writes_keep_arriving", "");
	assert_fails("machine late join $(cat t)", /*status=*/1, "does not accept this token");
}

/* The mirror web has adopted a as the directory "local". leave must work with a revoked key and
 * without the member. */
static void doctor_adopt_and_leave_work_on_a_mirror_and_other_commands_refuse(void **state)
{
	(void)state;
	start_member(WITH_CLIENT_PORT);
	assert_prints("join_web_and_adopt_a_local_copy", "");
	assert_fails("touch other/f; ctl_on web adopt other --name b", /*status=*/1,
		     "a mirror can't write");
	assert_fails("ctl_on web snapshot save snap", /*status=*/1, "mirror");
	assert_fails("ctl_on web mirror forget web", /*status=*/1, "on a member");
	assert_fails("ctl_on web mirror forget --missing", /*status=*/1, "on a member");
	assert_fails("machine web init", /*status=*/1, "is a mirror");
	assert_fails("$ctl recover web.data", /*status=*/1, "belongs to a mirror");
	assert_fails("$ctl renumber web.data web=127.0.0.1:1", /*status=*/1, "belongs to a mirror");
	assert_prints("assert_doctor_reports_a_revoked_key", "");
	assert_int_equal(node_terminate(c, N1), 0);
	assert_prints(
		"ctl_on web leave | head -n 2 | sed 's|.*/||'; ls web web.conf; ! ls -d web.data "
		"2>/dev/null",
		"local is no longer a copy. Its files stay.\n"
		"web has left the cluster, and its node is stopped.\nweb:\n\nweb.conf:\n");
}

/* A reset drops the mirror's files and fetches those of its upstream. It is refused on a member,
 * and without an upstream. The member is then wiped, and becomes a new cluster. */
static void mirror_reset_returns_once_the_mount_shows_the_new_cluster(void **state)
{
	(void)state;
	start_member(WITH_CLIENT_PORT);
	assert_prints("machine web join $(token --mirror web --only a) >/dev/null", "");
	assert_fails("ctl1 mirror reset", /*status=*/1, "member");
	assert_int_equal(node_terminate(c, N1), 0);
	assert_fails("$ctl --endpoints web.data --timeout 2s mirror reset", /*status=*/3,
		     "upstream");
	assert_prints("rm -r $d1", "");
	node_start(c, N1);
	assert_fails("ctl1 put $PWD/web/a/f x", /*status=*/1, "another cluster");
	SCRIPT_OF_THIS_TEST(c);
}

/* Nothing listens at $address1. */
static void a_mirror_join_leaves_nothing_behind_if_no_upstream_answers(void **state)
{
	(void)state;
	start_member(WITH_CLIENT_PORT);
	assert_fails("machine web join $(token --mirror web) --timeout 1s -o "
		     "timeout=1s,mirror=$address1",
		     /*status=*/3, "cannot be read: not following");
	assert_prints("find . -maxdepth 1 -name 'web*'", "");
}

/* A token of another label is refused. */
static void a_repeated_mirror_join_returns_once_the_new_key_is_in_effect(void **state)
{
	(void)state;
	start_member(WITH_CLIENT_PORT);
	SCRIPT_OF_THIS_TEST(c);
	assert_fails("machine web join $(token --mirror db)", /*status=*/1, "the copy of a mirror");
}

/* web follows site, which follows n1. After n1 is wiped, site still has the old cluster's files, so
 * resetting web first would gain nothing. */
static void mirror_reset_fails_until_the_upstream_mirror_is_reset(void **state)
{
	(void)state;
	start_member(WITH_CLIENT_PORT);
	assert_prints("join_site_without_a_mount_and_web_below_it", "");
	assert_int_equal(node_terminate(c, N1), 0);
	assert_prints("rm -r $d1", "");
	node_start(c, N1);
	assert_prints("ctl1 put f wiped >/dev/null; wait_for 'grep \"lost touch\" web/@status'",
		      "");
	assert_fails("ctl_on web --timeout 3s mirror reset", /*status=*/3, "reset that one first");
	assert_prints("ctl_on site mirror reset >/dev/null; ctl_on web mirror reset >/dev/null; "
		      "cat web/f",
		      "wiped");
}

/* The script has restored the backup "saved" as the machine two. A truncated or corrupt backup must
 * leave nothing behind on the machine four. */
static void init_from_a_backup_restores_files_history_and_options(void **state)
{
	(void)state;
	create_test_directory();
	SCRIPT_OF_THIS_TEST(c);
	assert_fails("machine two init --from saved", /*status=*/1, "is already set up");
	assert_fails("head -c -9 saved | machine four init --from - --address 127.0.0.1",
		     /*status=*/1, "standard input is damaged");
	assert_fails("head -c -9 saved >cut; machine four init --from cut --address 127.0.0.1",
		     /*status=*/1, "is damaged");
	assert_fails("printf '!' | dd of=cut bs=1 seek=20 conv=notrunc status=none\n"
		     "machine four init --from cut --address 127.0.0.1",
		     /*status=*/1, "its options have a bad checksum");
	assert_prints("find . -maxdepth 1 -name 'four*'", "");
}

/* The files first, once and web hold the three tokens. "once" was used, and the other two are
 * revoked. */
static void tokens_can_be_listed_revoked_and_limited_to_one_use(void **state)
{
	(void)state;

	create_test_directory();
	assert_prints("make_three_tokens_use_one_and_revoke_the_others", "");
	assert_fails("machine three join $(cat once) --address $address3", /*status=*/1,
		     "revoked or used");
	assert_fails("machine three join $(cat first) --address $address3", /*status=*/1,
		     "revoked or used");
	assert_fails("machine three join $(cat web)", /*status=*/1, "the token was revoked");
	assert_fails("ctl_on one token revoke $(cat once)", /*status=*/1, "no such token");
	assert_prints("assert_one_of_two_racing_joins_gets_a_single_use_token", "");
	assert_prints("assert_a_new_token_adds_and_replaces_members", "");
}

/* The file t has a token of cluster two, which lacks the write of "lost". The mirror accepts it
 * only once cluster one has stopped. */
static void join_moves_a_mirror_to_another_cluster_only_if_its_own_is_gone(void **state)
{
	(void)state;
	create_test_directory();
	assert_prints("mirror_cluster_one_and_restore_its_snapshot_as_two", "");
	assert_fails("machine web join $(cat t)", /*status=*/1, "follows another cluster");
	assert_prints("stop one.data; wait_for 'grep \"not following\" web/@status'; cat web/f\n"
		      "machine web join $(cat t) >/dev/null; cat web/f",
		      "lost\nsaved\n");
}

/* The member must remember the stopped mirror across its restart, so that publish --wait fails for
 * it (status 4). */
static void a_cloned_mirror_is_listed_as_missing_until_it_is_forgotten(void **state)
{
	(void)state;
	start_member(WITH_CLIENT_PORT);
	assert_prints("start_three_copies_of_a_mirror_and_stop_the_clone", "");
	assert_int_equal(node_terminate(c, N1), 0);
	node_start(c, N1);
	assert_prints("ctl1 mirror list | grep -c '^clone .* missing'; mkdir new; touch new/f",
		      "1\n");
	assert_fails("ctl1 publish new --to a --wait >/dev/null", /*status=*/4,
		     "the mirror clone (web) lacks");
	assert_fails("ctl1 mirror forget nobody", /*status=*/1, "no such mirror");
	assert_prints("forget_the_clone_as_doctor_suggests", "");
}

/* The member is wiped twice, so that it refuses its mirrors: first one, and then eleven. */
static void commands_suggested_for_a_revoked_or_refused_mirror_work(void **state)
{
	(void)state;
	start_member(WITH_CLIENT_PORT);
	assert_prints("revoke_a_mirror_and_rejoin_as_doctor_suggests", "");
	assert_int_equal(node_terminate(c, N1), 0);
	assert_prints("rm -r $d1", "");
	node_start(c, N1);
	assert_prints("assert_all_messages_suggest_the_same_working_reset", "");
	/* doctor names only ten mirrors. */
	assert_prints("start_ten_more_mirrors", "");
	assert_int_equal(node_terminate(c, N1), 0);
	assert_prints("rm -r $d1", "");
	node_start(c, N1);
	/* The wiped member knows no mirror until that asks again. */
	assert_prints("wait_for '! ctl1 doctor >said && grep \"more mirrors\" said'\n"
		      "remedy '-> `(?=.*names them)' | grep -c refused",
		      "11\n");
}

#define TEST(name) cmocka_unit_test_teardown(name, stop_machines)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(mirror_key_is_stable_until_revoked_and_checks_its_arguments),
		TEST(mirror_key_revocations_survive_restore_and_recover),
		TEST(a_mirror_token_joins_many_machines_until_it_expires_or_is_revoked),
		TEST(a_relay_mirror_issues_keys_and_survives_a_cluster_key_rotation),
		TEST(doctor_adopt_and_leave_work_on_a_mirror_and_other_commands_refuse),
		TEST(mirror_reset_returns_once_the_mount_shows_the_new_cluster),
		TEST(a_mirror_join_leaves_nothing_behind_if_no_upstream_answers),
		TEST(a_repeated_mirror_join_returns_once_the_new_key_is_in_effect),
		TEST(init_from_a_backup_restores_files_history_and_options),
		TEST(tokens_can_be_listed_revoked_and_limited_to_one_use),
		TEST(join_moves_a_mirror_to_another_cluster_only_if_its_own_is_gone),
		TEST(a_cloned_mirror_is_listed_as_missing_until_it_is_forgotten),
		TEST(commands_suggested_for_a_revoked_or_refused_mirror_work),
		TEST(mirror_reset_fails_until_the_upstream_mirror_is_reset),
	};
	shell_setup_add((struct shell_setup){.name = "only_a_directory",
					     .start_fixed = only_a_directory,
					     .teardown = stop_machines});
	shell_setup_add((struct shell_setup){.name = "member_with_client_port",
					     .start_fixed = member_with_client_port,
					     .teardown = stop_machines});
	return RUN_SHELL_AND_C_TESTS(tests);
}
