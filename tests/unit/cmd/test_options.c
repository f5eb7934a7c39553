/* Tests the parsing of the daemon's options, including durations, sizes and addresses. */
#include <setjmp.h>
#include "base/duration.h"

#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "base/error.h"
#include "base/host_port.h"
#include "base/loopback.h"
#include "cmd/lib/quantity.h"
#include "cmd/tallyfs/options.h"
#include "tests/unit/fixtures/page_size.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static struct error why;

/* Parses the command line `tallyfs /data /mnt -o LIST`. */
static int parse_list(const char *list, struct options *o)
{
	char text[1024];
	char program[] = "tallyfs", data[] = "/data", mnt[] = "/mnt", flag[] = "-o";
	char *argv[] = {program, data, mnt, flag, text, NULL};

	strncpy(text, list, sizeof(text) - 1);
	text[sizeof(text) - 1] = '\0';
	why.text[0] = '\0';
	return options_read(5, argv, o, &why);
}

/* The options in `list` must be refused, with a message of one line that contains `word`. */
static void assert_refused(const char *list, const char *word)
{
	static struct options o;

	assert_int_equal(parse_list(list, &o), -EINVAL);
	if (!strstr(why.text, word))
		fail_msg("'%s' is refused with '%s', which does not name '%s'", list, why.text,
			 word);
	assert_null(strchr(why.text, '\n'));
}

static void durations_take_units_and_default_to_seconds(void **state)
{
	int64_t ns;

	(void)state;
	assert_int_equal(duration_parse("50ms", &ns), 0);
	assert_true(ns == 50000000);
	assert_int_equal(duration_parse("5", &ns), 0);
	assert_true(ns == INT64_C(5000000000));
	assert_int_equal(duration_parse("7d", &ns), 0);
	assert_true(ns == INT64_C(604800000000000));
	assert_int_equal(duration_parse("", &ns), -EINVAL);
	assert_int_equal(duration_parse("-1s", &ns), -EINVAL);
	assert_int_equal(duration_parse("1h30", &ns), -EINVAL);
	assert_int_equal(duration_parse("5x", &ns), -EINVAL);
	assert_int_equal(duration_parse("1w 1h30m5ms", &ns), 0);
	assert_true(ns == INT64_C(610200005000000));
	assert_int_equal(duration_parse("200y200y", &ns), -ERANGE);
	assert_int_equal(duration_parse("999999999d", &ns), -ERANGE);
	assert_int_equal(duration_parse("99999999999999999999", &ns), -ERANGE);
}

/* listen=:9 takes the host from this member's address in cluster=. That needs a secret unless it is
 * on loopback. */
static void port_without_a_host_passes_the_same_checks(void **state)
{
	static struct options o;

	(void)state;
	assert_int_equal(parse_list("name=a,cluster=a=127.0.0.2,listen=:9,metrics=:8", &o), 0);
	assert_string_equal(o.listen, "127.0.0.2:9");
	assert_refused("name=a,cluster=a=192.0.2.1,listen=:9", "listen=: 192.0.2.1:9");
	assert_refused("listen=:9", "HOST:PORT");
	assert_refused("metrics=:0", "HOST:PORT");
}

static void sizes_count_in_powers_of_1024(void **state)
{
	uint64_t bytes;

	(void)state;
	assert_int_equal(quantity_size("64M", &bytes), 0);
	assert_true(bytes == 64u << 20);
	assert_int_equal(quantity_size("8G", &bytes), 0);
	assert_true(bytes == UINT64_C(8) << 30);
	assert_int_equal(quantity_size("10", &bytes), 0);
	assert_true(bytes == 10);
	assert_int_equal(quantity_size("99999999999G", &bytes), -ERANGE);
}

/* A value of -1 means that the form is refused. */
static void each_form_of_a_size_or_duration_has_one_meaning(void **state)
{
	static const struct {
		const char *text;
		int64_t bytes, ms;
	} forms[] = {{"10k", 10240, -1},        {"1.5Ki", 1536, -1},
		     {"2 MiB", 2 << 20, -1},    {"1t", 1LL << 40, -1},
		     {"512B", 512, -1},         {"1M", 1 << 20, -1},
		     {"1m", 1 << 20, 60000},    {"0.5s", -1, 500},
		     {".1", -1, 100},           {"1.5H", -1, 5400000},
		     {" 2 Mins\r", -1, 120000}, {"8GB", -1, -1},
		     {"1,5G", -1, -1},          {"1.", -1, -1},
		     {"1.2.3s", -1, -1},        {"1 2", -1, -1},
		     {"0x10", -1, -1},          {"1e3", -1, -1}};
	uint64_t bytes;
	int64_t ns;

	(void)state;
	for (size_t i = 0; i < sizeof(forms) / sizeof(*forms); i++)
		if ((quantity_size(forms[i].text, &bytes) ? -1 : (int64_t)bytes) !=
			    forms[i].bytes ||
		    (duration_parse(forms[i].text, &ns) ? -1 : ns / 1000000) != forms[i].ms)
			fail_msg("'%s' was misread", forms[i].text);
}

/* A printed size is rounded by at most 5%. */
static void printed_sizes_and_durations_read_back(void **state)
{
	char text[64];
	unsigned seed = 1;
	uint64_t bytes;
	int64_t ns;

	(void)state;
	for (int i = 0; i < 10000; i++) {
		const int number = rand_r(&seed);
		const uint64_t size = (uint64_t)number << 30 >> i % 61;
		assert_int_equal(quantity_size(quantity_size_text(size, text), &bytes), 0);
		assert_in_range(bytes, size - size / 20, size + size / 19);
		snprintf(text, sizeof(text), "%d.%03ds", number / 1000, number % 1000);
		assert_int_equal(duration_parse(text, &ns), 0);
		assert_int_equal(ns, number * INT64_C(1000000));
	}
}

static void blanks_and_letter_case_do_not_matter_in_a_list(void **state)
{
	static struct options o;
	char list[] = " RO ,, Consistency = Serial,\n secret=/My Key,context=\"a, B\"\r";

	(void)state;
	assert_int_equal(parse_list(list, &o), 0);
	assert_true(o.read_only && o.store.serial);
	option_list_normalize(list);
	assert_string_equal(list, "ro,consistency=serial,secret=/My Key,context=\"a, B\"");
}

static void numbers_without_a_unit_are_found(void **state)
{
	char value[PATH_MAX], note[OPTION_NOTE_BYTES];

	(void)state;
	assert_string_equal(option_list_find_bare_time("ro,election=1000", "", value), "election");
	assert_null(option_list_find_bare_time("election=1000", "election=1000", value));
	assert_null(option_list_find_bare_time("keep_mount=0,timeout=5,timeout=5s", "", value));
	assert_true(option_list_explain_retain("retain=30", note));
	assert_non_null(strstr(note, "30 revisions"));
	assert_false(option_list_explain_retain("retain=30d", note));
	assert_refused("retain=1.5", "retain");
}

static void only_a_new_name_is_restricted(void **state)
{
	static struct options o;

	(void)state;
	assert_int_equal(parse_list("name=Web-1_a.example.org", &o), 0);
	assert_refused("name=r&d", "letters, digits and ._-");
	assert_refused("name=-f", "valid node name");
	assert_int_equal(parse_list("name=r&d,existing,cluster=r&d=127.0.0.1", &o), 0);
}

/* Returns the canonical form of an address, or "bad". */
static const char *parsed(const char *text, uint16_t default_port)
{
	static char out[STORE_ADDRESS_MAX];
	return host_port_parse(text, default_port, out, sizeof(out)) == 0 ? out : "bad";
}

static void addresses_are_host_and_port(void **state)
{
	static const char *const bad[] = {"",        ":7701",
					  "h:",      "h:0",
					  "h:65536", "h:77x",
					  "7701",    "::1:7701",
					  "[::1",    "[::1]7701",
					  "[h]:1",   "[10.0.0.1]:1",
					  "[]:1",    "[fe80::1%eth0]:1",
					  "a;b:1",   "a b"};
	(void)state;
	assert_string_equal(parsed("10.0.0.1:7701", /*default_port=*/0), "10.0.0.1:7701");
	assert_string_equal(parsed("node-1.example:1", /*default_port=*/7701), "node-1.example:1");
	assert_string_equal(parsed("[FD00:0::01]:7", /*default_port=*/0), "[fd00::1]:7");
	assert_string_equal(parsed("10.0.0.1", /*default_port=*/7701), "10.0.0.1:7701");
	assert_string_equal(parsed("[fd00::1]", /*default_port=*/7800), "[fd00::1]:7800");
	assert_string_equal(parsed("fd00::1", /*default_port=*/7701), "[fd00::1]:7701");
	assert_string_equal(parsed("10.0.0.1", /*default_port=*/0), "bad");
	for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++)
		assert_string_equal(parsed(bad[i], /*default_port=*/7701), "bad");
}

static void is_loopback_accepts_only_loopback_addresses(void **state)
{
	(void)state;
	assert_true(is_loopback("127.0.0.1:1"));
	assert_true(is_loopback("127.8.9.10:1"));
	assert_true(is_loopback("[::1]:1"));
	assert_true(is_loopback("localhost:1"));
	assert_false(is_loopback("10.0.0.1:1"));
	assert_false(is_loopback("0.0.0.0:1"));
	assert_false(is_loopback("*:1"));
	assert_false(is_loopback("127.0.0.1.example:1"));
	assert_false(is_loopback("localhost.example:1"));
	assert_false(is_loopback("127.0.0.1"));
	assert_false(is_loopback(""));
}

static void without_options_the_defaults_hold(void **state)
{
	static struct options o;
	char program[] = "tallyfs", data[] = "/data", mnt[] = "/mnt";
	char *argv[] = {program, data, mnt, NULL};

	(void)state;
	assert_int_equal(options_read(3, argv, &o, &why), 0);
	assert_string_equal(o.data, "/data");
	assert_string_equal(o.mountpoint, "/mnt");
	assert_false(o.store.serial);
	assert_false(o.foreground || o.nomount || o.read_only);
	assert_int_equal(o.allow_other, geteuid() == 0);
	assert_true(o.acl);
	assert_int_equal(o.store.members_count, 0);
	assert_null(o.store.listen);
	assert_true(o.store.timeout_ns == INT64_C(5000000000));
	assert_int_equal(o.store.heartbeat_ms, 50);
	assert_int_equal(o.store.election_ms, 500);
	assert_true(o.store.max_file == 64u << 20);
	assert_true(o.store.snapshot_rate == 128u << 20);
	assert_true(o.store.quota == UINT64_C(8) << 30);
	assert_true(o.store.retain_ns == INT64_C(604800) * 1000000000);
	assert_true(o.store.retain_revisions == 0);
	assert_true(o.store.retain_extra);
	assert_string_equal(o.store.name, o.name);
}

static void cluster_option_is_parsed_into_members(void **state)
{
	static struct options o;

	(void)state;
	assert_int_equal(
		parse_list("name=b,cluster=a=127.0.0.1:1/b=127.0.0.1:2/"
			   "c=10.0.0.3:3,secret=k,timeout=2s,consistency=serial,degraded=serial",
			   &o),
		0);
	assert_int_equal(o.store.members_count, 3);
	assert_string_equal(o.store.members[2].name, "c");
	assert_string_equal(o.store.members[2].address, "10.0.0.3:3");
	assert_true(o.store.serial);
	assert_true(o.store.degraded_serial);
	assert_true(o.store.timeout_ns == INT64_C(2000000000));
	assert_null(o.store.listen);
}

static void invalid_cluster_option_is_refused_with_the_reason(void **state)
{
	(void)state;
	assert_refused("cluster=", "cluster");
	assert_refused("cluster", "cluster");
	assert_refused("name=a,cluster=a", "'a'");
	assert_refused("name=a,cluster=a=host:x", "'host:x'");
	assert_refused("name=a,cluster=a=127.0.0.1:1/", "''");
	assert_refused("name=a,cluster=a=127.0.0.1:1/a=127.0.0.1:2", "a is listed twice");
	assert_refused("name=a,cluster=a=127.0.0.1:1/b=127.0.0.1:1", "127.0.0.1:1 is listed twice");
	assert_refused("name=z,cluster=a=127.0.0.1:1", "'z'");
	assert_refused("name=a,cluster=a=127.0.0.1:99999", "127.0.0.1:99999");
}

static void more_than_sixteen_members_are_refused(void **state)
{
	(void)state;
	assert_refused("name=a,cluster=a=h:1/b=h:2/c=h:3/d=h:4/e=h:5/f=h:6/g=h:7/h=h:8/i=h:9/"
		       "j=h:10/k=h:11/l=h:12/m=h:13/n=h:14/o=h:15/"
		       "p=h:16/q=h:17",
		       "16");
}

static void unknown_and_malformed_options_are_refused_by_name(void **state)
{
	(void)state;
	assert_refused("foo", "'foo'");
	assert_refused("foo=1", "'foo'");
	assert_refused("noatime=3", "'noatime'");
	assert_refused("consistency=strong", "consistency");
	assert_refused("degraded=maybe", "degraded");
	assert_refused("stat=cached", "unknown option 'stat'");
	assert_refused("timeout=soon", "timeout");
	assert_refused("timeout=0", "timeout");
	assert_refused("heartbeat=500us", "heartbeat");
	assert_refused("max_file=big", "max_file");
	assert_refused("snapshot_rate=fast", "snapshot_rate");
	assert_refused("snapshot_rate=100", "snapshot_rate");
	assert_refused("quota=0", "quota");
	assert_refused("retain=1M", "M could be minutes or months");
	assert_refused("timeout=1M", "M could be minutes or months");
	assert_refused("quota=8GB", "could be a power of 1000 or of 1024");
	assert_refused("snapshot_rate=10 mb", "could be a power of 1000 or of 1024");
	assert_refused("retain=0", "option retain: '0' is neither a time (such as 7d, 12h) nor a "
				   "positive number of revisions");
	assert_refused("retain=0s", "retain");
	assert_refused("retain=-5", "retain");
	assert_refused("retain=soon", "retain");
	assert_refused("retain=7x", "retain");
	assert_refused("retain=", "retain");
	assert_refused("retain", "retain");
	assert_refused("retain=99999999999999999999", "retain");
	assert_refused("ro=1", "ro");
	assert_refused("max_threads=0", "max_threads");
	assert_refused("name=a/b", "name");
	assert_refused("name=", "name");
	assert_refused("listen=here", "listen");
	assert_refused("heartbeat=1s", "heartbeat");
}

static void rev_mark_must_be_one_punctuation_character(void **state)
{
	static const char *const wrong[] = {
		"rev_mark",    "rev_mark=",  "rev_mark=/",    "rev_mark=-",
		"rev_mark=.",  "rev_mark=:", "rev_mark=1",    "rev_mark=x",
		"rev_mark=@@", "rev_mark= ", "rev_mark=\x7f", "rev_mark=\xc3\xa4"};
	static struct options o;

	(void)state;
	for (size_t i = 0; i < sizeof(wrong) / sizeof(*wrong); i++)
		assert_refused(wrong[i], "option rev_mark: must be one punctuation character");
	assert_int_equal(parse_list("name=a", &o), 0);
	assert_int_equal(o.rev_mark, '@');
	assert_int_equal(parse_list("rev_mark=%", &o), 0);
	assert_int_equal(o.rev_mark, '%');
	assert_int_equal(parse_list("rev_mark==", &o), 0);
	assert_int_equal(o.rev_mark, '=');
}

static void history_is_for_users_by_default_and_is_not_inherited(void **state)
{
	static struct options o;

	(void)state;
	assert_int_equal(parse_list("name=a", &o), 0);
	assert_int_equal(o.history, FS_HISTORY_USERS);
	assert_int_equal(parse_list("history=off", &o), 0);
	assert_int_equal(o.history, FS_HISTORY_OFF);
	assert_int_equal(parse_list("history=all", &o), 0);
	assert_int_equal(o.history, FS_HISTORY_ALL);
	assert_null(strstr(o.inherited.list, "history"));
	assert_refused("history", "option history: must be users, all or off");
	assert_refused("history=on", "option history: must be users, all or off");
}

static void inotify_is_off_unless_asked_for(void **state)
{
	struct options o;

	(void)state;
	assert_int_equal(parse_list("rw", &o), 0);
	assert_false(o.inotify);
	assert_int_equal(parse_list("inotify", &o), 0);
	assert_true(o.inotify);
	assert_refused("inotify=1", "takes no value");
}

static void reserved_options_are_refused_as_not_supported_yet(void **state)
{
	(void)state;
	assert_refused("endpoints=h:1", "'endpoints' is not supported yet");
	assert_refused("balance=random", "'balance' is not supported yet");
}

static void remote_peers_and_client_ports_need_a_secret(void **state)
{
	static struct options o;

	(void)state;
	assert_refused("listen=0.0.0.0:7701", "secret");
	assert_refused("client=10.0.0.1:7701", "secret");
	/* Loopback keeps out other machines, but not other users of this machine. */
	assert_refused("client=127.0.0.1:7701", "client=127.0.0.1:7701 needs secret=");
	assert_refused("name=a,cluster=a=10.0.0.1:7701/b=10.0.0.2:7701", "secret");
	/* The peers' addresses count too, because this node sends frames to them. */
	assert_refused("name=a,cluster=a=127.0.0.1:7701/b=10.0.0.2:7701", "secret");
	assert_refused("name=a,cluster=a=10.0.0.1:7701/b=10.0.0.2:7701,listen=127.0.0.1:7701",
		       "secret");
	assert_refused("secret=", "secret");
	assert_refused("secret", "secret");
	assert_int_equal(parse_list("name=a,cluster=a=10.0.0.1:7701/"
				    "b=10.0.0.2:7701,listen=127.0.0.1:7701,secret=/x",
				    &o),
			 0);
	assert_string_equal(o.store.listen, "127.0.0.1:7701");
	assert_string_equal(o.secret, "/x");
	assert_int_equal(parse_list("client=0.0.0.0:7701,secret=x", &o), 0);
}

/* mount_words has those that are passed on to the kernel. */
static void standard_mount_options_are_accepted(void **state)
{
	static struct options o;

	(void)state;
	assert_int_equal(parse_list("rw,nodev,nosuid,_netdev,noauto,x-systemd.automount,user,"
				    "nofail,noatime,sync,dirsync,relatime,comment="
				    "shared,subtype=tallyfs",
				    &o),
			 0);
	assert_string_equal(o.mount_words, "nodev,nosuid,noatime,sync,dirsync");
	assert_false(o.read_only);
	assert_int_equal(parse_list("ro,allow_other,default_permissions,noacl,fsname=shared", &o),
			 0);
	assert_true(o.read_only && o.allow_other && !o.acl);
	assert_string_equal(o.fsname, "shared");
	assert_int_equal(parse_list("defaults,noowner,nogroup,norelatime,strictatime,nolazytime,"
				    "silent,iversion,X-mount.mkdir=0755",
				    &o),
			 0);
	assert_string_equal(o.mount_words, "");
	assert_false(o.remount);
	assert_int_equal(
		parse_list("auto_unmount,allow_root,nonempty,clone_fd,max_read=131072", &o), 0);
	assert_string_equal(o.mount_words, "allow_root");
	assert_true(o.auto_unmount);
	assert_int_equal(o.max_read, 131072);
	assert_refused("max_read=1K", "max_read");
}

/* A machine inherits max_read when it joins, perhaps from one with smaller pages. */
static void max_read_is_at_least_one_page(void **state)
{
	struct options o;

	(void)state;
	page_size_pretend(64 << 10);
	int error = parse_list("max_read=4096", &o);
	page_size_pretend(0);
	assert_int_equal(error, 0);
	assert_int_equal(o.max_read, 64 << 10);
}

static void remount_accepts_the_options_that_the_kernel_reports(void **state)
{
	static struct options o;

	(void)state;
	assert_int_equal(parse_list("ro,nosuid,nodev,relatime,remount,user_id=0,group_id=0", &o),
			 0);
	assert_true(o.remount && o.read_only);
	assert_string_equal(o.mount_words, "nosuid,nodev");
	/* util-linux 2.41 puts `remount` last. */
	assert_int_equal(parse_list("rw,nosuid,user_id=0,group_id=0,allow_other,remount", &o), 0);
	assert_true(o.remount && !o.read_only);
	assert_refused("user_id=0", "user_id");
	assert_refused("remount=yes", "remount");
}

/* Returns 0 if a daemon with the options `running` accepts a remount with those in `list`. */
static int check_remount(const char *running, const char *list)
{
	static struct options o;
	char text[256], program[] = "tallyfs", data[] = "/data", mnt[] = "/mnt", flag[] = "-o";
	char *argv[] = {program, data, mnt, flag, text, NULL};

	assert_int_equal(parse_list(running, &o), 0);
	snprintf(text, sizeof(text), "%s", list);
	return options_check_remount(5, argv, &o, &why);
}

static void a_remount_may_repeat_any_option_and_change_few(void **state)
{
	const char *line = "name=n1,timeout=2s,cluster=n1=127.0.0.1:1/"
			   "n2=127.0.0.1:2,retain=100,allow_other,nodev";

	(void)state;
	assert_int_equal(check_remount(line, "remount,ro"), 0);
	assert_int_equal(check_remount(line, "name=n1,timeout=2000ms,cluster=n1=127.0.0.1:1/"
					     "n2=127.0.0.1:2,retain=100,allow_other,ro,remount"),
			 0);
	assert_int_equal(check_remount(line, "remount,rw,nosuid,consistency=linearizable"), 0);
	const char *const changed[][2] = {{"timeout=3s", "timeout"},
					  {"consistency=serial", "consistency"},
					  {"inotify", "inotify"},
					  {"name=n2", "name"}};
	for (size_t i = 0; i < sizeof(changed) / sizeof(changed[0]); i++) {
		assert_int_equal(check_remount(line, changed[i][0]), -EINVAL);
		assert_non_null(strstr(why.text, changed[i][1]));
		assert_non_null(strstr(why.text, "remount"));
	}
}

/* A machine that joins gets the options in `inherited`. name= belongs to one machine. */
static void per_machine_options_are_not_inherited_by_joining_nodes(void **state)
{
	static struct options o;

	(void)state;
	assert_int_equal(parse_list("retain=3d,noexec,name=a,noacl", &o), 0);
	assert_string_equal(o.inherited.list, "retain=3d,noexec,noacl");
}

/* libfuse needs a comma within a value escaped. A remount can't change a context. */
static void selinux_contexts_are_passed_on_with_their_commas(void **state)
{
	static struct options o;
	char words[OPTIONS_WORDS_MAX];

	(void)state;
	assert_int_equal(parse_list("context=\"u:r:t:s0:c1,c2\",noallow_other,rootcontext=u:r:t:s0,"
				    "fscontext=\"u:r:f\",defcontext=u:r:d",
				    &o),
			 0);
	assert_false(o.allow_other);
	options_mount_words(&o, words);
	assert_string_equal(words, "nosuid,nodev,context=\"u:r:t:s0:c1\\,c2\",fscontext=u:r:f,"
				   "defcontext=u:r:d,rootcontext=u:r:t:s0");
	assert_refused("context=", "context");
	assert_refused("context=\"u:r:t,ro", "double quotes");
	assert_refused("context=\"a\"b,suid\"", "double quotes");
	assert_int_equal(check_remount("context=\"a,b\"", "remount,seclabel,context=\"a,b\""), 0);
	assert_int_equal(check_remount("context=\"a,b\"", "remount,context=\"a,c\""), -EINVAL);
}

static void flags_and_paths_may_come_in_any_order(void **state)
{
	static struct options o;
	char program[] = "tallyfs", f[] = "-f", data[] = "/data", list[] = "-oro", mnt[] = "/mnt",
	     none[] = "-onomount", bad[] = "-x";
	char *argv[] = {program, f, data, list, mnt, NULL};
	char *witness[] = {program, data, none, NULL};
	char *both[] = {program, data, mnt, none, NULL};
	char *one[] = {program, data, NULL};
	char *unknown[] = {program, data, mnt, bad, NULL};

	(void)state;
	assert_int_equal(options_read(5, argv, &o, &why), 0);
	assert_true(o.foreground && o.read_only);
	assert_string_equal(o.mountpoint, "/mnt");
	assert_int_equal(options_read(3, witness, &o, &why), 0);
	assert_true(o.nomount);
	assert_int_equal(options_read(4, both, &o, &why), -EINVAL);
	assert_int_equal(options_read(2, one, &o, &why), -EINVAL);
	assert_non_null(strstr(why.text, "MOUNTPOINT"));
	assert_int_equal(options_read(4, unknown, &o, &why), -EINVAL);
	assert_non_null(strstr(why.text, "'-x'"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(durations_take_units_and_default_to_seconds),
		cmocka_unit_test(port_without_a_host_passes_the_same_checks),
		cmocka_unit_test(each_form_of_a_size_or_duration_has_one_meaning),
		cmocka_unit_test(printed_sizes_and_durations_read_back),
		cmocka_unit_test(blanks_and_letter_case_do_not_matter_in_a_list),
		cmocka_unit_test(numbers_without_a_unit_are_found),
		cmocka_unit_test(only_a_new_name_is_restricted),
		cmocka_unit_test(sizes_count_in_powers_of_1024),
		cmocka_unit_test(addresses_are_host_and_port),
		cmocka_unit_test(is_loopback_accepts_only_loopback_addresses),
		cmocka_unit_test(without_options_the_defaults_hold),
		cmocka_unit_test(cluster_option_is_parsed_into_members),
		cmocka_unit_test(invalid_cluster_option_is_refused_with_the_reason),
		cmocka_unit_test(more_than_sixteen_members_are_refused),
		cmocka_unit_test(unknown_and_malformed_options_are_refused_by_name),
		cmocka_unit_test(history_is_for_users_by_default_and_is_not_inherited),
		cmocka_unit_test(rev_mark_must_be_one_punctuation_character),
		cmocka_unit_test(inotify_is_off_unless_asked_for),
		cmocka_unit_test(reserved_options_are_refused_as_not_supported_yet),
		cmocka_unit_test(remote_peers_and_client_ports_need_a_secret),
		cmocka_unit_test(standard_mount_options_are_accepted),
		cmocka_unit_test(max_read_is_at_least_one_page),
		cmocka_unit_test(remount_accepts_the_options_that_the_kernel_reports),
		cmocka_unit_test(a_remount_may_repeat_any_option_and_change_few),
		cmocka_unit_test(per_machine_options_are_not_inherited_by_joining_nodes),
		cmocka_unit_test(selinux_contexts_are_passed_on_with_their_commas),
		cmocka_unit_test(flags_and_paths_may_come_in_any_order),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
