/* Tests tallyctl adopt, and the warning of a mount that hides files. */
#include "tests/lib/files.h"
#include "tests/lib/script.h"

#include <stdio.h>

#define PATIENT "timeout=30s,publish_idle=0"
/* `adopt N ARG...` prints both streams of the command on node N, with short paths. */
#define WORDS                                                                                      \
	"chmod 755 .; adopt() { n=$1; shift; ctl$n adopt \"$@\" > out 2>&1 || echo failed >> out;" \
	"sed \"s|$m1|M1|g; s|${m2:-M2}|M2|g; s|$PWD/||g; /keeps other users out/{/vault/!d}\" "    \
	"out; }\n"

static struct cluster *c;

static void says(const char *script, const char *out)
{
	script_says(c, path(WORDS "%s", script), out);
}

static void two_machines_adopt_and_lose_nothing(void **state)
{
	(void)state;
	c = cluster_up(2, PATIENT);
	says("mkdir -p a/web/sub b; echo one > a/web/conf; chmod 604 a/web/conf; ln -s ../conf "
	     "a/web/sub/l;"
	     "cp -a a/web b; echo two > b/web/conf; echo mine > b/web/local; mkdir "
	     "b/web.before-tallyfs",
	     "");
	says("adopt 1 a/web --dry-run; ls a $m1 | wc -l",
	     "added   web\nadded   web/conf\nadded   web/sub\nadded   web/sub/l\n4\n");
	says("adopt 1 a/web/; rsync -nica a/web.before-tallyfs/ a/web/ -OJ",
	     "revision 2\n4 added\npath M1/web\na/web now links to M1/web\n"
	     "the original is kept in a/web.before-tallyfs\n"
	     "to go back: rm a/web && mv a/web.before-tallyfs a/web\n");
	says("adopt 1 a/web; adopt 1 a/web web; adopt 1 a/web other; ls a",
	     "a/web is shared already, as M1/web\na/web is shared already, as M1/web\n"
	     "tallyctl: a/web is shared already, but as M1/web\nfailed\nweb\nweb.before-tallyfs\n");
	says("adopt 2 b/web | head -10; cat b/web/conf b/web.before-tallyfs-2/conf "
	     "b/web.before-tallyfs-2/local",
	     "M2/web exists, and stays as it is. Programs that read b/web will see these changes:\n"
	     "changed web/conf (content)\n--- web/conf (local)\n+++ web/conf@2\n@@ -1 +1 "
	     "@@\n-two\n+one\n"
	     "deleted web/local\n--- web/local (local)\n+++ web/local@2\none\ntwo\nmine\n");
	says("adopt 2 web; adopt 2 nothing; grep ^revision: $m2/@status",
	     "web now links to M2/web\ntallyctl: nothing: No such file or "
	     "directory\nfailed\nrevision: 2\n");

	/* A crash before the exchange leaves the files in the cluster, and the link beside DIR. */
	says("mkdir d; echo x > d/f; ctl1 publish d deep/d >/dev/null; ln -s $m1/deep/d "
	     "d.before-tallyfs;"
	     "adopt 1 d $m1/deep/d --json; ls -d d d.*; cat d.before-tallyfs/f; test ! -L "
	     "d.before-tallyfs",
	     "{\"directory\":\"d\",\"path\":\"M1/deep/d\",\"original\":\"d.before-tallyfs\","
	     "\"revision\":null,\"differences\":0}\nd\nd.before-tallyfs\nx\n");

	/* Another user's link is not reused, because that user could replace it later. */
	says("mkdir p; ln -s $m1/p p.before-tallyfs; chown -h 4711 p.before-tallyfs;"
	     "adopt 1 p > /dev/null; stat -c %u p",
	     "0\n");
}

static void of_two_first_adopts_one_wins(void **state)
{
	(void)state;
	c = cluster_up(2, PATIENT);
	says("mkdir a b; for i in 1 2 3 4; do mkdir a/$i b/$i; touch a/$i/a b/$i/b;"
	     "ctl1 adopt a/$i ./$i >a$i 2>&1 & ctl2 adopt b/$i ./$i >b$i 2>&1; wait $!; done;"
	     "cat a? b? | grep -c ^revision; cat a? b? | grep -c 'now links'",
	     "4\n8\n");
}

static void adopt_warns_and_refuses(void **state)
{
	(void)state;
	cluster_require();
	c = cluster_new(1, PATIENT);
	const char *key = cluster_secret(c);
	cluster_start(c);
	says("mkdir full; touch full/forgotten; ${ctl%ctl}fs data full 2> said; umount full; "
	     "flock data/lock grep -c 'the mount hides its files, such as forgotten' said",
	     "1\n");
	says("mkdir -p e/ssh e/s; touch e/hosts; ln -s ../../x e/s/out; ln -s /usr e/abs; ln -s "
	     "$PWD/e/s e/in;"
	     "adopt 1 e --dry-run | grep warning | cut -d' ' -f3-5; adopt 1 e/ssh | grep -c 'to "
	     "log in'",
	     "the link e/abs\ne/hosts may be\nthe link e/s/out\ne/ssh may be\n1\n");
	says("mkdir -m 700 vault; mkdir vault/v; adopt 1 vault/v --dry-run | grep -c 'vault keeps'",
	     "1\n");
	script_refuses(c, "ctl1 adopt $d1", 1, "the data that the node needs");
	script_refuses(c, "ctl1 adopt $d1/wal", 1, "the data that the node needs");
	script_refuses(c, path("mkdir k; mv %s k/key; ln -s k/key %s; ctl1 adopt k", key, key), 1,
		       "the key that the node needs");
	script_refuses(c, "ctl1 adopt /etc --dry-run", 1, "it must stay local");
	script_refuses(c, "ctl1 adopt /proc", 1, "is a mount point");
	script_refuses(c, "ctl1 adopt e/hosts", 1, "Not a directory");
	script_refuses(c, "ctl1 adopt e/s /", 1, "below the top");
	script_refuses(c, "touch $m1/s; ctl1 adopt e/s", 1, "is not a directory");
	script_refuses(c, "mkdir $m1/u; chown 4711 $m1/u; ctl1 adopt e/s u", 1,
		       "belongs to user 4711");
	says("ls e; test ! -L e/s", "abs\nhosts\nin\ns\nssh\nssh.before-tallyfs\n");
}

/* `machine COMMAND` runs a command with the directory "etc" as /etc, and with a database of dpkg in
 * which the package "web" owns /etc/web/main.conf and the empty /etc/web/conf.d. */
static void make_machine(void)
{
	says("mkdir -p etc/web/conf.d etc/web/snippets db/info db/updates; touch "
	     "etc/web/main.conf\n"
	     "printf 'root:x:0:\\nfilter:x:110:\\ncerts:x:111:\\n' >etc/group; cp /etc/passwd etc\n"
	     "printf 'Package: web\\nStatus: install ok installed\\nVersion: 1\\n"
	     "Architecture: all\\nMaintainer: m\\nDescription: d\\n' >db/status\n"
	     "printf '/etc/web%s\\n' '' /main.conf /conf.d /snippets /snippets/a "
	     ">db/info/web.list\n"
	     "cat >machine <<END\n#!/bin/sh\nexport DPKG_ADMINDIR=$PWD/db TALLYCTL_ENDPOINTS=$d1\n"
	     "exec unshare -m sh -c 'mount --bind $PWD/etc /etc && exec \"\\$@\"' - \"\\$@\"\nEND\n"
	     "chmod +x machine",
	     "");
}

static void the_files_of_a_package_stay_local(void **state)
{
	(void)state;
	c = cluster_up(1, PATIENT);
	make_machine();
	script_refuses(c, "./machine $ctl adopt /etc/web", 1,
		       "package web owns files in /etc/web,");
	says("./machine $ctl adopt /etc/web 2>&1 | sed 's/.*these://'; ls $m1; test ! -L etc/web",
	     " /etc/web/conf.d\n");
	says("./machine $ctl adopt /etc/web/conf.d >out; ./machine $ctl doctor | grep -c '^ok  "
	     "*links'",
	     "1\n");
	says("mkdir bin; printf '#!/bin/sh\\necho \"red: /etc/red/a\"' >bin/rpm; chmod +x bin/rpm;"
	     "mkdir etc/red",
	     "");
	script_refuses(c, "PATH=$PWD/bin:$PATH ./machine $ctl adopt /etc/red", 1, "package red");
	script_refuses(c,
		       "DPKG_ADMINDIR=$PWD/db; echo x >>db/status; export DPKG_ADMINDIR;"
		       "ctl1 adopt etc/red",
		       1, "dpkg-query fails");
	says("sed -i '$d' db/status; ./machine $ctl adopt /etc/web --force >out 2>&1\n"
	     "./machine $ctl doctor >found || grep -c '^fault  *links .*package web' found\n"
	     "./machine sh -c \"$(sed -n 's/.*-> run `\\(.*\\)`.*/\\1/p' found)\"\n"
	     "./machine $ctl doctor >found; test ! -L etc/web; ls etc/web/main.conf",
	     "1\netc/web/main.conf\n");
}

/* `fault WORDS` requires that doctor reports the link /etc/web/it's. `paste WORDS` runs the command
 * that follows the words in doctor's output. */
#define REPLACED                                                                                   \
	"l=\"etc/web/it's\"; fine() { ./machine $ctl doctor >found; ! grep -F \"/$l\" found; }\n"  \
	"fault() { if ./machine $ctl doctor >found; then exit 1; fi\n"                             \
	"  grep -q \"^fault  *links  */$l is no longer shared: $1\" found; }\n"                    \
	"paste() { ./machine sh -c \"$(grep -oP -e \"$1 .\\\\K[^\\`]*\" found)\"; }\n"

static void doctor_finds_and_mends_a_link_that_is_gone(void **state)
{
	(void)state;
	c = cluster_up(1, PATIENT);
	make_machine();
	says(REPLACED "mkdir $l; echo shared >$l/f; ./machine $ctl adopt /$l web >out; fine\n"
		      "for v in 1 2; do rm $l; mkdir $l; echo $v >$l/f\n"
		      "  fault 'a local directory'; paste '-> run'; fine; done\n"
		      "rm $l; echo 3 >$l; fault 'a local file'; paste '-> run'\n"
		      "ln -sfT /usr $l; fault 'another link'; paste '-> run'\n"
		      "rm $l; fault 'something has removed'; paste '-> run'; fine\n"
		      "ln -sfT ../..$m1/web/ $l; fine; ln -sfT $m1/web $l\n"
		      "cat $l/f $l.replaced/f $l.replaced-2/f $l.replaced-3",
	     "shared\n1\n2\n3\n");
	/* Going back is no fault. A new directory is, even with the original's inode number. */
	says(REPLACED "./machine $ctl adopt /$l >out; rm $l; mv $l.before-tallyfs $l; fine\n"
		      "./machine $ctl adopt /$l web >out; rm -r $l $l.before-tallyfs; mkdir $l\n"
		      "fault 'a local directory'; paste 'purpose, use'; fine",
	     "");
	/* A link that the operator has made is recorded on request. */
	says(REPLACED "rmdir $l; ln -s $m1/web/f $l; ./machine $ctl adopt /$l >out; fine\n"
		      "sed -i s/s/S/ $l; fault 'a local file'; paste '-> run'; fine; cat $l",
	     "shared\n");
	/* Version 0.4.0 has left only the original. */
	says("mkdir etc/old; ./machine $ctl adopt /etc/old >out; rm -r $d1/adopted\n"
	     "warned() { ./machine $ctl doctor | grep -c '^warning  *links  */etc/old ' || :; }\n"
	     "warned; rm etc/old; mkdir etc/old; warned; ./machine $ctl adopt /etc/old old >out\n"
	     "warned",
	     "0\n1\n0\n");
}

static void a_user_with_a_directory_in_etc_gets_no_command_into_doctor(void **state)
{
	(void)state;
	c = cluster_up(1, PATIENT);
	make_machine();
	says("mkdir -p etc/app/x.before-tallyfs; chown -R 4711 etc/app\n"
	     "./machine $ctl doctor | grep /etc/app || :",
	     "");
	/* rsync -a has given a parent of the link to a user. That user redirects it. */
	says("mkdir -p etc/a/b/web; ./machine $ctl adopt /etc/a/b/web web >out\n"
	     "chown 4711 etc/a; rm -r etc/a/b; ln -s /etc etc/a/b\n"
	     "./machine $ctl doctor >found || grep -c '^fault .*/etc/a/b/web is no longer' found\n"
	     "grep -oE 'mv -nT|ln -sT|truncate' found",
	     "1\ntruncate\n");
}

static void doctor_finds_a_link_whose_shared_directory_is_gone(void **state)
{
	(void)state;
	c = cluster_up(1, PATIENT);
	make_machine();
	says(REPLACED "gone() { if ./machine $ctl doctor >found; then exit 1; fi\n"
		      "  grep -q \"^fault  *links  */$l leads nowhere: $m1/a/web \" found; }\n"
		      "mkdir $l $m1/a; ./machine $ctl adopt /$l a/web >out; fine\n"
		      "echo shared >$m1/a/web/f; mv $m1/a/web $m1/a/moved; gone\n"
		      "mv $m1/a/moved $m1/a/web; fine; mv $m1/a $m1/b; gone\n"
		      "ln -s b $m1/a; fine; cat $l/f",
	     "shared\n");
}

static void no_group_changes_its_name(void **state)
{
	(void)state;
	c = cluster_up(1, PATIENT);
	make_machine();
	says("mkdir etc/tls $m1/tls; touch etc/tls/key $m1/tls/key; chgrp 111 etc/tls/key;"
	     "chgrp 110 $m1/tls/key",
	     "");
	script_refuses(c, "./machine $ctl adopt /etc/tls", 1,
		       "group of tls/key is certs (111) in the local directory, but filter (110)");
	script_refuses(c, "./machine $ctl adopt /etc/new tls >out", 0, "is filter (110): check");
	says("./machine $ctl adopt /etc/tls --force >out\n"
	     "./machine $ctl doctor >found || grep -c '^fault  *links .*certs.*filter' found\n"
	     "chgrp 111 $m1/tls/key; ./machine $ctl doctor >found",
	     "1\n");
}

static void private_content_is_not_printed(void **state)
{
	(void)state;
	c = cluster_up(1, PATIENT);
	says("for d in t $m1/t vault/t; do mkdir -p $d/closed; for f in open here there closed/f; "
	     "do\n"
	     "echo \"secret $f\" $d >$d/$f; done; done; echo secret >t/gone\n"
	     "chmod 640 t/here t/gone $m1/t/there; chmod 750 t/closed vault\n"
	     "adopt 1 t >said; grep -c '^changed.*content' said; grep secret said\n"
	     "adopt 1 vault/t | grep -c secret || :",
	     "4\n-secret open t\n+secret open M1/t\n0\n");
	says("mkdir -p u $m1/t/closed/u; chmod 750 $m1/t/closed; touch u/f\n"
	     "echo secret >$m1/t/closed/u/f; adopt 1 u t/closed/u | grep -e secret -e content",
	     "changed t/closed/u/f (content)\n");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(two_machines_adopt_and_lose_nothing, cluster_teardown),
		cmocka_unit_test_teardown(of_two_first_adopts_one_wins, cluster_teardown),
		cmocka_unit_test_teardown(adopt_warns_and_refuses, cluster_teardown),
		cmocka_unit_test_teardown(the_files_of_a_package_stay_local, cluster_teardown),
		cmocka_unit_test_teardown(doctor_finds_and_mends_a_link_that_is_gone,
					  cluster_teardown),
		cmocka_unit_test_teardown(
			a_user_with_a_directory_in_etc_gets_no_command_into_doctor,
			cluster_teardown),
		cmocka_unit_test_teardown(doctor_finds_a_link_whose_shared_directory_is_gone,
					  cluster_teardown),
		cmocka_unit_test_teardown(no_group_changes_its_name, cluster_teardown),
		cmocka_unit_test_teardown(private_content_is_not_printed, cluster_teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
