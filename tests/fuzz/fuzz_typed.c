/* Fuzzes the readers of what people write: times, lists of mount options, the node's file and a
 * copy's options. Whatever one of them accepts must be read back unchanged after it is written. */
#include "tests/fuzz/fuzz.h"

#include "base/clock.h"
#include "base/timestamp.h"
#include "cmd/lib/option_list.h"
#include "cmd/tallyctl/service/env_file.h"
#include "ext/adopt/copy/options.h"
#include "fs/inode/path.h"

#define NOW_NS INT64_C(1774823400000000000)

static void fuzz_time(const char *text)
{
	char printed[TIMESTAMP_BYTES];
	struct timestamp t, again;

	setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3", 0);
	FUZZ_CHECK(path_parse_unreserved(text, PATH_MARK, NOW_NS).base_len <= strlen(text));
	if (!timestamp_parse(text, NOW_NS, TIMESTAMP_LOCAL, &t) || t.problem || t.ns < 0)
		return;
	FUZZ_CHECK(t.end_ns >= t.ns && t.end_ns - t.ns < NS_PER_S);
	timestamp_format(t.ns, TIMESTAMP_LOCAL, printed);
	FUZZ_CHECK(timestamp_parse(printed, /*now_ns=*/0, TIMESTAMP_UTC, &again));
	FUZZ_CHECK(again.ns <= t.ns && t.ns <= again.end_ns);
}

static void fuzz_option_list(char *list)
{
	option_list_normalize(list);
	char *again = strdup(list);
	option_list_normalize(again);
	FUZZ_CHECK(strcmp(list, again) == 0);
	free(again);
}

static void fuzz_node_file(struct span bytes)
{
	struct env_file f = {0};

	writer_raw(&f.text, bytes.data, bytes.size);
	writer_u8(&f.text, '\0');
	f.at = (const char *)f.text.data;
	for (struct env_line line, again; env_file_next(&f, &line);) {
		struct env_file written = {0};
		if (line.problem || !line.name[0])
			continue;
		env_file_write(&written.text, line.name, line.value);
		writer_u8(&written.text, '\0');
		written.at = (const char *)written.text.data;
		FUZZ_CHECK(env_file_next(&written, &again) && !again.problem);
		FUZZ_CHECK(strcmp(line.value, again.value) == 0);
		env_file_close(&written);
	}
	env_file_close(&f);
}

static void fuzz_copy_options(struct span bytes)
{
	static struct copy_options o, again;

	copy_options_parse(bytes, &o);
	if (copy_options_check(&o)) {
		copy_options_clone(&o, &again);
		FUZZ_CHECK(!again.problem[0] && copy_options_differ(&o, &again) == 0);
		copy_options_free(&again);
	}
	copy_options_free(&o);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	if (size < 2)
		return 0;
	const struct span rest = {data + 1, size - 1};
	char *text = strndup(rest.data, rest.size);
	if (data[0] % 4 == 0)
		fuzz_time(text);
	else if (data[0] % 4 == 1)
		fuzz_option_list(text);
	else if (data[0] % 4 == 2)
		fuzz_node_file(rest);
	else
		fuzz_copy_options(rest);
	free(text);
	return 0;
}
