/* Tests POSIX ACLs. setfacl, cp -a, rsync -A and similar tools behave as on a local disk. An ACL
 * that one node sets is enforced on the others. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#define LOCAL_TEMPLATE "/dev/shm/tally-acl-XXXXXX"

#define AS_USER "setpriv --reuid 1000 --regid 1000 "
/* A script suffix that lists all files with their modes and ACLs. */
#define THEN_LIST                                                                                  \
	"; find . | LC_ALL=C sort | xargs -d '\\n' stat -c '%a %u %g %F %n'; find . ! -type l | "  \
	"LC_ALL=C sort | xargs -d '\\n' getfacl "                                                  \
	"-np"

/* A script that makes a tree with ACLs of all kinds. */
#define TREE                                                                                       \
	"mkdir -p t/d; echo a >t/a; echo b >t/d/b; mkfifo t/p; ln -s a t/l; setfacl -m u:7:rw "    \
	"t/a; chmod 4750 t/d/b;"                                                                   \
	"setfacl -m g:8:rx,d:u:7:rwx,d:m::rx t/d; setfacl -m u:9:- t/p; chmod 640 t/a;"

/* Each of these runs on a mount and on tmpfs, and must print the same and leave the same files. */
static const char *const scripts[] = {
	"touch f; chmod 644 f; setfacl -m u:7:rw,g:8:r f",
	"touch f; setfacl -m u:7:rw,g:8:r f; chmod 604 f",
	"touch f; setfacl -m u:7:rw,g:8:r f; chmod 4771 f; setfacl -x u:7 f",
	"touch f; setfacl -m u:7:rw f; chmod g-rwx f; stat -c %a f; setfacl -b f",
	"touch f; setfacl -m m::r f; getfacl f; setfacl --set u::rw,g::r,o::- f",
	"touch f; setfacl -m d:u:7:r f",
	"touch f; setfacl -k f; setfacl -b f; setfacl -x u:7 f",
	"mkdir d; setfacl -m d:u:7:r d; setfacl -k d; setfacl -k d",
	"echo x >f; setfacl -m u:7:r f; ln f g; setfacl -m u:8:r g; mv f h; echo y >>h",
	"umask 027; touch f; mkdir d; mkfifo p; mkdir -m 777 e; ln -s f l",
	"mkdir d; setfacl -m d:u:7:rwx d; umask 077; cd d; touch f; stat -c %a f; getfacl f; mkdir "
	"e; echo x >e/g; mkfifo p; ln -s f l",
	"mkdir d; setfacl -m d:u:7:rwx,d:g::- d; (umask 0; set -C; echo x >d/f; install -m 600 d/f "
	"d/g; cp d/f d/h)",
	"mkdir d; setfacl -m d:u::rwx,d:g::rx,d:o::- d; umask 0; touch d/f; mkdir d/e",
	TREE "cp -a t u",
	TREE "cp -r t/d u; cp -p t/a t/d/c",
	TREE "mkdir u; setfacl -m d:u:5:rwx u; cp -a t u; cp t/a u",
	TREE "rsync -aA t/ u; setfacl -m u:7:r,u:6:rwx t/a; chmod 700 t/d; rsync -aA t/ u; rsync "
	     "-aAi t/ u",
	TREE "mkdir u; setfacl -m d:u:5:rwx u; rsync -aA t u; rsync -rp t/a u/b",
	TREE "tar --acls -c t | (mkdir u; cd u; tar --acls -x)",
	"mkdir d; chown 1000:2000 d; chmod 2775 d; " AS_USER "--groups 2000 setfacl -m u:7:rwx d",
	"mkdir d; chown 1000:2000 d; chmod 2775 d; " AS_USER "--clear-groups setfacl -m u:7:rwx d",
	"mkdir d; chown 1000:1000 d; chmod 2775 d; " AS_USER "--clear-groups setfacl -m u:7:rwx d",
	"touch f; " AS_USER "--clear-groups setfacl -m u:1000:rw f",
	"touch f; chmod 600 f; " AS_USER "--clear-groups cat f; setfacl -m u:1000:r f; " AS_USER
	"--clear-groups cat f; chmod 600 f; " AS_USER "--clear-groups cat f",
	"exec 3>f; echo x >&3; chmod 640 f; setfacl -m u:7:rw f; getfacl f; echo y >&3; exec 3>&-",
	"exec 3>f; setfacl -m u:7:rw f; echo y >&3; stat -c %s f; cat f; exec 3>&-",
	"exec 3>f; setfacl -m u:7:rw f; chmod 600 f; getfacl f; echo y >&3; exec 3>&-",
};

/* Runs a script in a new directory. `r` gets its output, and a listing of the files that it
 * leaves. */
static void run_in(const char *dir, const char *script, struct run_result *r)
{
	run_shell(r, "umask 022; rm -rf '%s/x'; mkdir '%s/x' && cd '%s/x' && { %s; } 2>&1%s", dir,
		  dir, dir, script, THEN_LIST);
}

static char local[sizeof(LOCAL_TEMPLATE)];

static int local_teardown(void **state)
{
	struct run_result r;

	if (local[0]) {
		run_shell(&r, "rm -rf '%s'", local);
		run_result_free(&r);
	}
	local[0] = '\0';
	return cluster_teardown(state);
}

static void local_make(void)
{
	memcpy(local, LOCAL_TEMPLATE, sizeof(local));
	assert_non_null(mkdtemp(local));
	assert_int_equal(chmod(local, 0755), 0);
}

static void assert_scripts_match_local_disk(const char *options)
{
	struct cluster *c = cluster_up(1, options);
	int differ = 0;

	local_make();
	for (size_t i = 0; i < sizeof(scripts) / sizeof(scripts[0]); i++) {
		struct run_result here, there;
		run_in(c->nodes[0].mount, scripts[i], &here);
		run_in(local, scripts[i], &there);
		if (here.status != there.status || strcmp(here.out, there.out) != 0) {
			note("%s\n--- on the mount\n%s--- on a local disk\n%s", scripts[i],
			     here.out, there.out);
			differ++;
		}
		run_result_free(&here);
		run_result_free(&there);
	}
	assert_int_equal(differ, 0);
}

static void acl_commands_behave_as_on_a_local_disk(void **state)
{
	(void)state;
	assert_scripts_match_local_disk("allow_other");
}

static void acl_commands_on_a_serial_mount_behave_as_on_a_local_disk(void **state)
{
	(void)state;
	assert_scripts_match_local_disk("allow_other,consistency=serial");
}

/* TREE gives user 7 "rw" on t/a, and its chmod then narrows the mask to "r". */
static void rsync_copies_acls_on_a_mount_with_default_options(void **state)
{
	struct cluster *c = cluster_up(1, DEFAULT_OPTIONS);
	struct run_result r;

	(void)state;
	run_in(c->nodes[0].mount, TREE "cp -a t u && rsync -aA t/ v && getfacl -cn v/a", &r);
	assert_non_null(strstr(r.out, "user:7:rw-\t#effective:r--"));
	run_result_free(&r);
}

/* --- three nodes --- */

static bool listing_equals(const char *dir, const char *expected)
{
	struct run_result r;

	run_shell(&r, "cd '%s/x'%s", dir, THEN_LIST);
	bool so = strcmp(r.out, expected) == 0;
	run_result_free(&r);
	return so;
}

/* The trees that all scripts leave are the same on all nodes. */
static void acls_set_on_one_node_appear_on_all_nodes(void **state)
{
	struct cluster *c = cluster_up(3, "allow_other");

	(void)state;
	local_make();
	for (size_t i = 0; i < sizeof(scripts) / sizeof(scripts[0]); i++) {
		struct run_result r;
		run_in(c->nodes[i % 3].mount, scripts[i], &r);
		run_result_free(&r);
		run_in(local, scripts[i], &r);
		run_result_free(&r);
		run_shell(&r, "cd '%s/x'%s", local, THEN_LIST);
		cluster_settle(c);
		for (int n = 0; n < 3; n++)
			if (!listing_equals(c->nodes[n].mount, r.out))
				cluster_fail("n%d does not show what n%zu has set by: %s", n + 1,
					     i % 3 + 1, scripts[i]);
		run_result_free(&r);
	}
}

/* True if the user can read d/f. Only root can reach the mount by its path, so the shell enters the
 * mount first. */
static bool user_reads(const char *mount)
{
	struct run_result r;

	run_shell(&r, "cd '%s' && " AS_USER "--clear-groups cat d/f", mount);
	bool so = r.status == 0 && strcmp(r.out, "content\n") == 0;
	run_result_free(&r);
	return so;
}

static bool user_let_in(void *mount)
{
	return user_reads(mount);
}

static bool user_kept_out(void *mount)
{
	return !user_reads(mount);
}

static void run_on_file(const char *script, const char *name)
{
	struct run_result r;

	run_shell(&r, "%s '%s'", script, name);
	if (r.status != 0)
		cluster_fail("%s: %s", script, r.err);
	run_result_free(&r);
}

/* On a linearizable mount, a file's ACL is enforced as soon as setfacl has returned on another
 * node. A directory's ACL, and any ACL on a serial mount, is enforced soon after. */
static void assert_remote_acls_grant_and_revoke_access(const char *options)
{
	struct cluster *c = cluster_up(3, options);
	const bool serial = strstr(options, "serial");
	const struct {
		const char *command;
		const char *name;
		bool (*then)(void *mount);
		bool settles;
	} steps[] = {
		{"chmod 640", "d/f", user_kept_out, .settles = serial},
		{"setfacl -m u:1000:r", "d/f", user_let_in, .settles = serial},
		{"setfacl -m u:1000:-", "d/f", user_kept_out, .settles = serial},
		{"chmod 664", "d/f", user_kept_out, .settles = serial},
		{"setfacl -b", "d/f", user_let_in, .settles = serial},
		{"setfacl -m u:1000:-", "d", user_kept_out, .settles = true},
		{"setfacl -m u:1000:x", "d", user_let_in, .settles = true},
	};

	assert_int_equal(mkdir(path("%s/d", c->nodes[0].mount), 0755), 0);
	assert_int_equal(file_write(path("%s/d/f", c->nodes[0].mount), "content\n"), 0);
	for (int round = 0; round < 10; round++)
		for (size_t i = 0; i < sizeof(steps) / sizeof(steps[0]); i++) {
			run_on_file(steps[i].command,
				    path("%s/%s", c->nodes[round % 2].mount, steps[i].name));
			char *there = c->nodes[2].mount;
			if (steps[i].settles)
				cluster_settle(c);
			if (!steps[i].then(there))
				cluster_fail("round %d: %s %s does not hold on n3", round,
					     steps[i].command, steps[i].name);
		}
}

static void acl_set_on_another_node_is_enforced(void **state)
{
	(void)state;
	assert_remote_acls_grant_and_revoke_access("allow_other");
}

static void acl_set_on_another_node_is_eventually_enforced_on_a_serial_mount(void **state)
{
	(void)state;
	assert_remote_acls_grant_and_revoke_access("allow_other,consistency=serial");
}

/* Only n2 has the option. Its chmod must still keep the ACL that n1 has set, and change the
 * mask. */
static void a_mount_with_noacl_neither_shows_nor_sets_acls(void **state)
{
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(2, "allow_other");
	const char *n1 = c->nodes[0].mount, *n2 = c->nodes[1].mount;
	struct run_result r;

	(void)state;
	snprintf(c->nodes[1].options, sizeof(c->nodes[1].options), "noacl");
	cluster_start(c);
	assert_int_equal(file_write(path("%s/f", n1), "content\n"), 0);
	run_on_file("setfacl -m u:7:rw", path("%s/f", n1));
	assert_int_equal(getxattr(path("%s/f", n2), "system.posix_acl_access", NULL, 0) < 0 ? errno
											    : 0,
			 EOPNOTSUPP);
	assert_int_equal(listxattr(path("%s/f", n2), NULL, 0), 0);
	run_shell(&r, "setfacl -m u:7:r '%s/f'", n2);
	assert_non_null(strstr(r.err, "Operation not supported"));
	run_result_free(&r);
	run_on_file("chmod 640", path("%s/f", n2));
	run_shell(&r, "getfacl -cn '%s/f'", n1);
	assert_string_equal(
		r.out,
		"user::rw-\nuser:7:rw-\t#effective:r--\ngroup::r--\nmask::r--\nother::---\n\n");
	run_result_free(&r);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(acl_commands_behave_as_on_a_local_disk, local_teardown),
		cmocka_unit_test_teardown(acl_commands_on_a_serial_mount_behave_as_on_a_local_disk,
					  local_teardown),
		cmocka_unit_test_teardown(rsync_copies_acls_on_a_mount_with_default_options,
					  local_teardown),
		cmocka_unit_test_teardown(acls_set_on_one_node_appear_on_all_nodes, local_teardown),
		cmocka_unit_test_teardown(acl_set_on_another_node_is_enforced, local_teardown),
		cmocka_unit_test_teardown(
			acl_set_on_another_node_is_eventually_enforced_on_a_serial_mount,
			local_teardown),
		cmocka_unit_test_teardown(a_mount_with_noacl_neither_shows_nor_sets_acls,
					  local_teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
