/* seeds DIR: writes a few valid inputs for each fuzz target, as DIR/TARGET/seed-N. */
#include "base/error.h"
#include "tests/fuzz/fuzz.h"

#include "base/crc32c.h"
#include "base/delta.h"
#include "raft/raft.h"
#include "raft/transport/frame.h"
#include "raft/transport/peer.h"
#include "raft/wal/record.h"
#include "ext/etcd/bolt/format.h"
#include "store/apply/apply.h"
#include "store/members/bootstrap.h"
#include "store/members/member_request.h"
#include "ext/mirror/feed/item.h"
#include "ext/mirror/feed/page.h"
#include "ext/mirror/fleet/row.h"
#include "store/history/change.h"
#include "ext/setup/join/handshake.h"
#include "ext/setup/join/message.h"
#include "store/protocol/protocol.h"
#include "store/snapshot/backup_file.h"
#include "store/snapshot/protocol.h"
#include "store/tables/dedup.h"
#include "store/tables/draft.h"
#include "tests/fuzz/feed_store.h"
#include "tests/lib/shorthand.h"

#include <errno.h>
#include <sys/param.h>
#include <sys/stat.h>

static const char *top;

/* Writes one seed file: the mode byte, followed by the data. */
static void seed(const char *target, uint8_t mode, const void *data, size_t size)
{
	static unsigned number;
	char path[512];
	struct writer w = {0};

	snprintf(path, sizeof(path), "%s/%s", top, target);
	FUZZ_CHECK(mkdir(path, 0755) == 0 || errno == EEXIST);
	snprintf(path, sizeof(path), "%s/%s/seed-%u", top, target, number++);
	writer_u8(&w, mode);
	writer_raw(&w, data, size);
	fuzz_write(path, w.data, w.size);
	writer_free(&w);
}

static void seed_writer(const char *target, uint8_t mode, struct writer *w)
{
	seed(target, mode, w->data, w->size);
	writer_clear(w);
}

static void peer(void)
{
	uint8_t frame[256];
	struct peer_frame_head h = {.kind = PEER_RAFT,
				    .size = 5,
				    .cluster_id = 1,
				    .from = 1,
				    .to = 2,
				    .epoch = 3,
				    .seq = 4};
	struct secret *s;
	FUZZ_CHECK(secret_new((struct span){"a secret that is another", 24}, &s) == 0);
	memcpy(frame + PEER_FRAME_PAYLOAD_AT, "hello", 5);
	peer_frame_encode(&h, s, frame);
	seed("peer", 0, frame, PEER_FRAME_BYTES(5));
	seed("peer", 2, frame, PEER_FRAME_BYTES(5));
	secret_free(s);
	seed("peer", 3, "\1\1\0\1\2\0\1\1\0\2\1\0\1\377\0", 15);
}

static void join(void)
{
	static const char token[] = "\1timesaltthe sixteen byte\0\12\0\0\1\25\36\3n2\25\36\0\0\0\0";
	struct writer w = {0};
	struct handshake h;

	seed("join", 0, token, sizeof(token) - 1);
	handshake_knock(&h, &(struct token){.terms = {TOKEN_MEMBER, 1, 2}}, "10.0.0.2:7701", &w);
	seed_writer("join", 1, &w);
	seed("join", 1, "[fd00::2]:7701", 14);
	seed("join", 2, "\21\0\0\0seventeen bytes..", 21);
	admit_request_encode(&w, &(struct admit_request){{"n2", "10.0.0.2:7701"}, "n3"});
	seed_writer("join", 3, &w);
	admit_reply_encode(&w, &(struct admit_reply){.secret = {"key", 3}, .mountpoint = "/mnt"});
	seed_writer("join", 3, &w);
	writer_free(&w);
}

static void raft(void)
{
	static const struct raft_entry entries[] = {
		{.term = 1, .index = 1, .type = RAFT_ENTRY_COMMAND, .size = 3, .data = "one"},
		{.term = 1, .index = 2, .type = RAFT_ENTRY_COMMAND, .size = 3, .data = "two"}};
	struct writer all = {0}, one = {0};
	for (uint8_t type = RAFT_PREVOTE; type <= RAFT_POLL_REPLY; type++) {
		struct raft_message m = {.type = type, .from = 2, .to = 1, .term = 1, .round = 1};
		if (type == RAFT_APPEND) {
			m.entries = entries;
			m.entries_count = 2;
			m.commit = 1;
		}
		raft_message_encode(&one, &m);
		writer_u8(&all, 0xff);
		writer_bytes(&all, one.data, one.size);
		writer_u8(&all, 0x09);
		seed_writer("raft", 0, &one);
	}
	seed_writer("raft", 1, &all);
	/* A candidate wins: time passes, and then a pre-vote and a vote arrive. */
	writer_raw(&all, "\x0f\x0f\x0f", 3);
	for (uint8_t type = RAFT_PREVOTE_REPLY; type <= RAFT_VOTE_REPLY; type += 2) {
		raft_message_encode(
			&one, &(struct raft_message){.type = type, .from = 2, .to = 1, .term = 1});
		writer_u8(&all, 0xff);
		writer_bytes(&all, one.data, one.size);
		writer_clear(&one);
	}
	writer_raw(&all, "\x19\x19\x11\x03\x03", 5);
	raft_message_encode(
		&one,
		&(struct raft_message){
			.type = RAFT_APPEND_REPLY, .from = 2, .to = 1, .term = 1, .log_index = 1});
	writer_u8(&all, 0xff);
	writer_bytes(&all, one.data, one.size);
	seed_writer("raft", 1, &all);
	writer_free(&all);
	writer_free(&one);
}

static void wal(void)
{
	static const uint8_t kinds[] = {0x00, 0x80, 0xa0, 0xb0, 0xc0, 0xd0, 0xe0};
	struct writer w = {0};
	for (size_t i = 0; i < sizeof(kinds); i++)
		for (uint8_t mode = 0; mode < 3; mode += 2) {
			const uint8_t change[5] = {(uint8_t)i, 0x40, 0x10, kinds[i], 7};
			seed("wal", mode, change, sizeof(change));
		}
	wal_record_hard(&w, &(struct raft_hard_state){.term = 3, .vote = 1, .commit = 2});
	wal_record_epoch(&w, 4);
	wal_record_entry(&w, &(struct raft_entry){.term = 3,
						  .index = 3,
						  .type = RAFT_ENTRY_COMMAND,
						  .size = 3,
						  .data = "abc"});
	seed_writer("wal", 3, &w);
	writer_free(&w);
}

static void command(void)
{
	static const uint8_t kinds[] = {COMMAND_WRITE,       COMMAND_MKDIR,   COMMAND_RMDIR,
					COMMAND_UNLINK,      COMMAND_RENAME,  COMMAND_SYMLINK,
					COMMAND_MKNOD,       COMMAND_SETATTR, COMMAND_SETXATTR,
					COMMAND_REMOVEXATTR, COMMAND_STAGE,   COMMAND_PUT,
					COMMAND_DELETE,      COMMAND_RESERVE, COMMAND_COMPACT,
					COMMAND_NUMBERS,     COMMAND_LINK};
	const struct command_range range = {3, {"content", 7}};
	struct writer w = {0}, all = {0};
	for (size_t i = 0; i < sizeof(kinds); i++) {
		struct command c = {
			.type = kinds[i],
			.id = {.origin = 1, .epoch = 1, .sequence = i + 1, .low_water = 1},
			.key = {"a/b", 3},
			.key2 = {"user.x", 6},
			.value = {"v", 1},
			.numbers.count = COMMAND_NUMBERS_COUNT,
			.ino = kinds[i] == COMMAND_LINK ? 2 : 0,
			.mode = 0100644,
			.set.mask = SET_MODE | SET_SIZE,
			.set.size = 10,
			.compact.revision = 1,
			.stage.id = 1,
			.write.truncate_to = COMMAND_NO_TRUNCATE};
		if (kinds[i] == COMMAND_RENAME)
			c.dir2_ino = MVCC_ROOT_INO;
		if (kinds[i] == COMMAND_WRITE) {
			c.write.ranges = &range;
			c.write.ranges_count = 1;
			c.write.flags = WRITE_CREATE;
			c.write.base = 1;
			c.write.base_size = 1;
		}
		command_encode(&w, &c);
		writer_u8(&all, 1);
		writer_u8(&all, 4);
		writer_bytes(&all, w.data, w.size);
		writer_u8(&all, 1);
		seed_writer("command", 0, &w);
	}
	seed("command", 3, all.data, all.size);
	seed_writer("command", 1, &all);
	/* These bytes make the target generate its own commands. */
	for (uint8_t b = 1; b < 60; b += 2) {
		writer_u8(&all, b);
		for (uint8_t i = 0; i < 28; i++)
			writer_u8(&all, (uint8_t)(b * 7 + i * i * b));
	}
	seed("command", 3, all.data, all.size);
	seed_writer("command", 1, &all);
	writer_free(&w);
	writer_free(&all);
}

static void entry(void)
{
	struct writer w = {0};
	raft_members_encode(&w, &(struct raft_members){.voters = {1, 2, 3},
						       .voters_count = 3,
						       .learners = {4},
						       .learners_count = 1,
						       .context = "names",
						       .context_size = 5});
	seed_writer("entry", 1, &w);
	raft_members_encode(&w, &(struct raft_members){.voters = {1, 2},
						       .voters_count = 2,
						       .outgoing = {2, 3},
						       .outgoing_count = 2});
	seed_writer("entry", 1, &w);
	static const char *const typed[] = {"n1=10.0.0.1:7701/n2=10.0.0.2:7701", "n1=[::1]:1",
					    "50ms", "7d", "64M"};
	for (size_t i = 0; i < sizeof(typed) / sizeof(typed[0]); i++)
		seed("entry", 0, typed[i], strlen(typed[i]));
	writer_free(&w);
}

static void typed(void)
{
	static const char *const texts[] = {
		"Sun, 22 Nov 2026 10:00:07.5 PM +01:00", "ro, Quota = 8G,context=\"a,b\"",
		"# c\r\n DATA = '/a b'\nOPTIONS=\"a\\\"\",\\\n b\n",
		"path = /a\nname = a\nnode = /d\ntest = a\n\tb\nexclude = '*.a' # c\n",
		"2.days.ago"};

	for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++)
		seed("typed", (uint8_t)i, texts[i], strlen(texts[i]));
}

/* Writes an encoded command as a seed, and adds it to the sequence `all`. */
static void seed_command(struct writer *all, struct writer *command)
{
	writer_raw(all, "\1\4", 2);
	writer_bytes(all, command->data, command->size);
	writer_u8(all, 1);
	seed_writer("command", 0, command);
}

/* Writes a step of a draft as a request and as a command, which also joins the sequence `all`. */
static void seed_draft_step(struct writer *all, const struct draft_step *s)
{
	struct writer value = {0}, w = {0};
	draft_step_encode(&value, s);
	const struct span step = {value.data, value.size};
	request_encode(&w,
		       &(struct rpc_request){.type = REQUEST_DRAFT, .lease_id = 1, .step = step});
	seed_writer("client", 0, &w);
	command_encode(&w, &(struct command){.type = COMMAND_DRAFT,
					     .lease.id = 1,
					     .value = step,
					     .space.room = 1u << 20,
					     .author.known = true});
	seed_command(all, &w);
	writer_free(&value);
	writer_free(&w);
}

/* Writes seeds for a publish and its rollback, as requests and as commands. */
static void draft(void)
{
	struct writer entries = {0}, block = {0}, all = {0};
	tree_entry_encode(&entries, &(struct tree_entry){.key = {"a", 1}, .mode = S_IFDIR});
	tree_entry_encode(&entries, &(struct tree_entry){.key = {"a/b", 3},
							 .mode = S_IFREG,
							 .source = TREE_BLOCKS,
							 .size = 5000,
							 .file = 1});
	tree_entry_encode(&entries,
			  &(struct tree_entry){.key = {"a/c", 3}, .mode = S_IFREG, .file = 1});
	draft_block_encode(&block, &(struct draft_block){1, 0, {"content", 7}});
	const struct draft_step steps[] = {
		{.verb = DRAFT_PUBLISH, .path = {"a", 1}, .revision = 1, .count = 3},
		{.verb = DRAFT_ENTRIES, .data = {entries.data, entries.size}},
		{.verb = DRAFT_BLOCKS, .data = {block.data, block.size}},
		{.verb = DRAFT_COMMIT, .confirm_s = 1},
		{.verb = DRAFT_CONFIRM, .revision = 2},
		{.verb = DRAFT_ROLLBACK, .revision = 1},
		{.verb = DRAFT_COMMIT},
		{.verb = DRAFT_ROLLBACK, .revision = 2},
		{.verb = DRAFT_COMMIT},
		{.verb = DRAFT_COMMIT},
	};
	for (size_t i = 0; i < sizeof(steps) / sizeof(*steps); i++)
		seed_draft_step(&all, &steps[i]);
	seed_writer("command", 1, &all);
	struct writer *used[] = {&entries, &block, &all};
	for (size_t i = 0; i < sizeof(used) / sizeof(*used); i++)
		writer_free(used[i]);
}

/* Writes seeds for each question of a SAVES request. */
static void saves(void)
{
	static const struct span paths[] = {{"", 0}, {"a", 1}, {"d", 1}};
	struct writer w = {0};
	for (uint8_t question = ASK_LOG; question <= ASK_UNDO_REVISION; question++) {
		for (size_t i = 0; i < sizeof(paths) / sizeof(*paths); i++) {
			request_encode(&w, &(struct rpc_request){.type = REQUEST_SAVES,
								 .key = paths[i],
								 .rev = 2 * i,
								 .query.question = question});
			seed_writer("client", 0, &w);
		}
	}
	writer_free(&w);
}

/* Writes seeds for the undo of a new directory with a file, as requests and as commands. */
static void undo(void)
{
	struct writer names = {0}, w = {0}, all = {0};
	const struct draft_name list[] = {{{"", 0}, 2, 1}, {{"a", 1}, 1, 2}, {{"a/b", 3}, 1, 2}};
	for (size_t i = 0; i < sizeof(list) / sizeof(*list); i++)
		draft_name_encode(&names, &list[i]);
	const struct draft_step steps[] = {{.verb = DRAFT_REVERT, .revision = 1, .count = 3},
					   {.verb = DRAFT_NAMES, .data = {names.data, names.size}},
					   {.verb = DRAFT_COMMIT}};
	command_encode(&w, &(struct command){.type = COMMAND_PUT,
					     .key = {"a/b", 3},
					     .mode = 0644,
					     .write.truncate_to = COMMAND_NO_TRUNCATE});
	seed_command(&all, &w);
	for (size_t i = 0; i < sizeof(steps) / sizeof(*steps); i++)
		seed_draft_step(&all, &steps[i]);
	seed_writer("command", 1, &all);
	writer_free(&names);
	writer_free(&w);
	writer_free(&all);
}

static void client(void)
{
	struct writer w = {0};
	for (uint8_t type = 1; type < REQUEST_TYPES; type++) {
		struct request_frame f = {
			.type = type, .key = {"d/", 2}, .flags = REQUEST_PREFIX, .value = {"v", 1}};
		request_frame_encode(&w, &f);
		seed_writer("client", 0, &w);
	}
	response_encode_head(
		&w, &(struct response){
			    .type = REQUEST_GET, .revision = 7, .kvs_count = 1, .text = {"ok", 2}});
	memcpy(kv_encode(&w, &(struct kv){.key = {"a", 1}, .version = 1}, 1), "v", 1);
	seed_writer("client", 2, &w);
	for (int i = 0; i < 6; i++) {
		writer_u8(&w, i % 3 ? 1 : 0);
		writer_u8(&w, (uint8_t)i);
		writer_bytes(&w, "body", 4);
		writer_u8(&w, 1);
	}
	seed_writer("client", 3, &w);
	writer_free(&w);
}

static void lease_frames(void)
{
	struct writer w = {0};

	/* A PEER_LEASE frame asks for a renewal, and another one answers. */
	for (uint8_t flags = 2; flags <= 3; flags++) {
		writer_u8(&w, flags);
		for (int field = 0; field < 4; field++)
			writer_u64(&w, field != 2); /* Only the term is 0. */
		seed_writer("payload", 8, &w);
	}
	writer_free(&w);
}

static void fleet_report_rows(void)
{
	struct fleet_row row = {.label.name = "a/0", .level = 1};
	struct writer w = {0};

	for (; row.label.name[2] < '8'; row.label.name[2]++)
		fleet_row_encode(&w, &row);
	seed_writer("payload", 9, &w);
	writer_free(&w);
}

static void payload(void)
{
	struct writer w = {0}, all = {0}, members = {0};
	struct join_request ask = {.incarnation = 5,
				   .origin = 7,
				   .cluster_id = 7,
				   .needs_slot = true,
				   .who = {"n1", "10.0.0.1:7701"}};
	struct members m;

	join_request_encode(&ask, &w);
	seed_writer("payload", 0, &w);
	members_initial(&(struct store_member){"n1", "10.0.0.1:7701"}, 1, &m);
	struct raft_members raft = members_raft(&m, &members);
	raft_members_encode(&w, &raft);
	join_answer_encode(&(struct join_answer){.asked = 5,
						 .incarnation = 6,
						 .verdict = JOIN_NOTED,
						 .name = "n2",
						 .members = {w.data, w.size}},
			   &all);
	seed_writer("payload", 0, &all);
	seed_writer("payload", 1, &w);
	member_request_encode(&(struct member_request){.type = MEMBER_ADD,
						       .id = 9,
						       .who = {"n4", "10.0.0.4:7701"}},
			      &w);
	seed_writer("payload", 2, &w);
	member_request_encode(&(struct member_request){.type = MEMBER_REMOVE, .target = "n1"}, &w);
	seed_writer("payload", 2, &w);
	dedup_encode(
		&(struct dedup_window){
			.origin = 1, .epoch = 2, .low_water = 3, .end = 4, .seen = {1 << 3}},
		&w);
	seed_writer("payload", 3, &w);
	/* The same command is proposed twice. */
	command_encode(&w, &(struct command){
				   .type = COMMAND_MKDIR,
				   .id = {.origin = 2, .epoch = 1, .sequence = 1, .low_water = 1},
				   .key = {"a", 1},
				   .write.truncate_to = COMMAND_NO_TRUNCATE});
	for (int i = 0; i < 2; i++) {
		writer_u8(&all, 1);
		writer_u8(&all, PEER_PROPOSE);
		writer_bytes(&all, w.data, w.size);
		writer_u8(&all, 200);
	}
	seed_writer("payload", 6, &all);
	static const char *const names[] = {
		"a@120",   "@120",           "a@-2", "a@", "a@2026-11-22T10:00:00Z",
		"@status", "bob@example.com"};
	for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++)
		seed("payload", 7, names[i], strlen(names[i]));
	writer_free(&w);
	writer_free(&all);
	writer_free(&members);
}

static void add_frame(struct writer *all, const struct transfer_frame *f)
{
	struct writer w = {0};
	transfer_encode(&w, f);
	writer_u8(all, 0);
	writer_bytes(all, w.data, w.size);
	writer_u8(all, 1);
	writer_free(&w);
}

/* Writes seeds from the dump of a store that has a few files. */
static void snapshot_of(struct mvcc *m, uint8_t weak)
{
	struct mvcc_dump *d;
	struct backup_file *f;
	struct dump_position at = {0};
	struct writer chunk = {0}, stream = {0}, frames = {0};
	char path[512];
	struct error why;
	uint64_t number = 0;
	uint32_t sum = 0;
	int more = 1;

	FUZZ_CHECK(mvcc_flush(m) == 0 && mvcc_dump_open(m, &d) == 0);
	struct span manifest = mvcc_dump_manifest(d);
	seed("snapshot", weak, manifest.data, manifest.size);
	snprintf(path, sizeof(path), "%s/file", top);
	FUZZ_CHECK(backup_file_create(path, manifest, (struct span){0}, &f, &why) == 0);
	writer_bytes(&stream, manifest.data, manifest.size);
	add_frame(&frames,
		  &(struct transfer_frame){.kind = TRANSFER_OFFER, .id = 3, .manifest = manifest});
	while (more) {
		writer_clear(&chunk);
		more = mvcc_dump_read(d, &at, &chunk);
		FUZZ_CHECK(more >= 0);
		if (chunk.size == 0)
			break;
		writer_bytes(&stream, chunk.data, chunk.size);
		sum = weak ? 0 : crc32c(sum, chunk.data, chunk.size);
		add_frame(&frames, &(struct transfer_frame){.kind = TRANSFER_CHUNK,
							    .id = 3,
							    .number = number++,
							    .last = more == 0,
							    .sum = sum,
							    .chunk = {chunk.data, chunk.size}});
		FUZZ_CHECK(backup_file_add(f, (struct span){chunk.data, chunk.size}, &why) == 0);
	}
	FUZZ_CHECK(backup_file_finish(f, &why) == 0);
	seed("snapshot", (uint8_t)(4 + weak), stream.data, stream.size);
	seed_writer("payload", (uint8_t)(4 + weak), &frames);
	writer_free(&frames);
	FILE *in = fopen(path, "re");
	static uint8_t bytes[1 << 16];
	size_t size = in ? fread(bytes, 1, sizeof(bytes), in) : 0;
	FUZZ_CHECK(size > 0);
	fclose(in);
	remove(path);
	seed("snapshot", (uint8_t)(2 + weak), bytes, size);
	mvcc_dump_close(d);
	writer_free(&chunk);
	writer_free(&stream);
}

/* Writes a chain of two packed blocks and a plain one. */
static void pack(void)
{
	static const char text[] = "one line, and another line, and a third line of a hosts file";
	struct writer w = {0}, value = {0};
	uint8_t delta[200];

	for (size_t i = 0; i < 2; i++) {
		const struct span content = {text + i, sizeof(text) - i};
		const struct span base = {text + i + 1, content.size - 1};
		writer_clear(&value);
		writer_u8(&value, (uint8_t)(i + 1));
		writer_u64(&value, 2);
		writer_u64(&value, i + 2);
		writer_raw(&value, delta, delta_make(content, base, delta, sizeof(delta)));
		writer_u32(&w, crc32c(0, content.data, content.size));
		writer_bytes(&w, value.data, value.size);
		writer_u8(&w, i == 0);
	}
	writer_u32(&w, crc32c(0, text + 2, sizeof(text) - 2));
	writer_bytes(&w, text + 2, sizeof(text) - 2);
	seed("pack", 1, w.data, w.size);
	writer_free(&value);
	writer_free(&w);
}

static void snapshot(uint8_t weak)
{
	struct mvcc *m;
	struct apply *a;
	struct apply_outcome out;
	struct writer w = {0};
	char dir[512];
	struct error why;
	static const char big[9000] = {'b'};
	static const char *const keys[] = {"a", "d/b", "d/c"};

	fuzz_weak_crc = weak;
	snprintf(dir, sizeof(dir), "%s/store", top);
	struct mvcc_config config = {
		.dir = dir, .cluster_id = 7, .map_bytes = 64u << 20, .no_sync = true};
	FUZZ_CHECK(mvcc_open(&config, &m, &why) == 0 && apply_open(m, &a) == 0);
	for (size_t i = 0; i < 6; i++) {
		const char *key = keys[i % 3];
		writer_clear(&w);
		command_encode(
			&w,
			&(struct command){
				.type = COMMAND_PUT,
				.id = {.origin = 1, .epoch = 1, .sequence = i + 1, .low_water = 1},
				.time_ns = (int64_t)i + 1,
				.key = {key, strlen(key)},
				.value = {big, i == 4 ? sizeof(big) : i},
				.mode = 0644,
				.write.truncate_to = COMMAND_NO_TRUNCATE});
		apply_entry(a, i + 1, 1, (struct span){w.data, w.size}, &out);
		FUZZ_CHECK(out.result.error == 0);
	}
	snapshot_of(m, weak);
	apply_close(a);
	mvcc_close(m);
	fuzz_remove(dir);
	writer_free(&w);
	fuzz_weak_crc = false;
}

/* The targets take the number of a method modulo the count of methods, which is below this. */
#define ETCD_METHODS_MAX 64

/* fuzz_etcd.c describes the first byte. Each method gets the same JSON and the same protobuf. */
static void etcd(void)
{
	static const char http1[] =
		"POST /v3/kv/range HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n"
		"e\r\n{\"key\":\"aw==\"}\r\n0\r\n\r\nGET /version HTTP/1.0\r\n\r\n";
	static const char http2[] =
		"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0\0"
		"\0\0\75\1\4\0\0\0\1\0\14content-type\20application/grpc"
		"\0\5:path\26/etcdserverpb.KV/Range\0\0\10\0\1\0\0\0\1\0\0\0\0\3\n\1k";
	static const char json[] =
		"{\"key\":\"aw==\",\"range_end\":\"AA==\",\"value\":\"dg==\",\"TTL\":5,\"ID\":"
		"\"7\",\"name\":\"bg==\",\"lease\":7,"
		"\"leader\":{\"key\":\"bi83\",\"rev\":2,\"lease\":7},"
		"\"compare\":[{\"key\":\"aw==\",\"target\":\"MOD\",\"result\":1}],\"success\":[{"
		"\"request_put\":{\"key\":\"YS9i\"}}],\"create_request\":{\"key\":\"aw==\"}}";

	seed("etcd", 0, http1, sizeof(http1) - 1);
	seed("etcd", 0, http2, sizeof(http2) - 1);
	for (uint8_t method = 0; method < ETCD_METHODS_MAX; method++) {
		seed("etcd", 3 * method + 1, json, sizeof(json) - 1);
		seed("etcd", 3 * method + 2, "\n\3\n\1k\22\5\22\3\n\1k", 12);
	}
}

/* fuzz_etcd_auth.c describes the input. The user may read a and b, and write b and c. */
static void etcd_auth(void)
{
	static const struct {
		uint8_t sender;
		const char *bytes;
	} requests[] = {
		{0, "\n\1a\22\1e"},           /* A range of all keys, or a put of a. */
		{0, "\n\1c\30\7"},            /* A put with a lease. */
		{0, "\10\7\20\1"},            /* A lease. */
		{0, "\n\10\n\1a\22\1c\30\2"}, /* A watch. */
		{0, "\n\5\10\1\32\1a\22\11\42\7\22\5\22\3\n\1d"}, /* A nested Txn. */
		{1, "\n\1b\32\2\10\1"},              /* A user without a password, or a role. */
		{1, "\n\1b\22\10\10\2\22\1a\32\1c"}, /* A grant. */
		{2, "\n\1a"},
		{3, "\n\1a"},
	};
	struct writer w = {0};

	for (uint8_t method = 0; method < ETCD_METHODS_MAX; method++) {
		for (size_t i = 0; i < sizeof(requests) / sizeof(*requests); i++) {
			const uint8_t head[] = {method, 1, 0x40, 2, 0x62, 0, 0};
			writer_clear(&w);
			writer_raw(&w, head, sizeof(head));
			writer_raw(&w, requests[i].bytes, strlen(requests[i].bytes));
			seed("etcd_auth", requests[i].sender, w.data, w.size);
		}
	}
	writer_free(&w);
}

/* Each type of request is seeded with three cursors: at the beginning, within a file of two pages,
 * and at a key outside the paths. */
static void feed_requests(struct mvcc *m)
{
	const uint64_t newest = mvcc_revision(m);
	const struct feed_cursor cursors[] = {
		{{0, 0}, {"", 0}, 0},
		{{newest - 1, 0}, {"web/pages", 9}, 3},
		{{newest, 0}, {"z" FEED_STORE_HIDDEN, 7}, 1},
	};
	struct writer body = {0}, w = {0};

	for (unsigned i = 0; i < FEED_REPORT * 6; i++) {
		const struct feed_request r = {.type = (uint8_t)(FEED_FOLLOW + i / 6),
					       .sender = {1, 1, FEED_STORE_FIRST, "web1", "0.3.0"},
					       .position = feed_store_position(m, FEED_STORE_FIRST),
					       .wait_ms = i % 2 * 1000,
					       .cursor = cursors[i % 3]};
		writer_clear(&body);
		feed_request_encode(&body, &r);
		for (unsigned step = 0; step <= FEED_STEPS; step++) {
			writer_u8(&w, step % FEED_STEPS);
			writer_bytes(&w, body.data, step == FEED_STEP_BARRIER ? 0 : body.size);
		}
		seed_writer("feed", i % 2, &w);
	}
	/* These cursors lie inside the newest revision, where only records without a key remain. */
	for (uint32_t sub = 1; sub <= 3; sub++) {
		const struct feed_request r = {.type = FEED_FOLLOW,
					       .sender = {1, 1, FEED_STORE_FIRST, "web1", "0.3.0"},
					       .position = feed_store_position(m, newest - 1),
					       .cursor.rev = {newest, sub}};
		writer_clear(&body);
		feed_request_encode(&body, &r);
		writer_u8(&w, FEED_STEP_REQUEST);
		writer_bytes(&w, body.data, body.size);
		seed_writer("feed", 0, &w);
	}
	writer_free(&body);
	writer_free(&w);
}

/* Adds the true answer for the revisions from `after` to `last`. Its blocks are cut short, so that
 * it fits into a seed. Every other answer may have deltas, which stay whole. */
static void add_feed_answer(struct writer *w, struct mvcc *m, uint64_t after, uint64_t last,
			    enum mirror_step step)
{
	const struct mirror_paths paths = feed_store_paths();
	struct writer answer = {0};
	struct delta_cache *deltas = last % 2 ? delta_cache_new() : NULL;
	struct page p = {0};
	struct item item;

	if (step == MIRROR_STEP_FOLLOW)
		FUZZ_CHECK(page_history(m, &paths, after, last, &(struct feed_cursor){0}, deltas,
					&p) == 0);
	else
		FUZZ_CHECK(page_jump(m, &paths, after, &(struct feed_cursor){.rev.main = last},
				     &p) == 0);
	feed_answer_encode_head(&answer,
				&(struct feed_answer){.position = feed_store_position(m, last)});
	for (struct reader in = reader_over(p.items.data, p.items.size);
	     item_decode(&in, &paths, &item);) {
		if (item.type != ITEM_DELTA)
			item.data.size = MIN(item.data.size, 8);
		item_encode(&answer, &item);
	}
	writer_u8(w, step);
	writer_bytes(w, answer.data, answer.size);
	writer_free(&answer);
	page_free(&p);
	delta_cache_free(deltas);
}

static void feed_answers(struct mvcc *m)
{
	struct writer w = {0};

	for (uint64_t last = FEED_STORE_FIRST + 1; last < mvcc_revision(m) - 2; last++)
		for (unsigned step = 0; step < MIRROR_STEP_CHECK; step++) {
			add_feed_answer(&w, m, step == MIRROR_STEP_COPY ? 0 : FEED_STORE_FIRST,
					last, step);
			add_feed_answer(&w, m, last, last, MIRROR_STEP_CHECK);
			add_feed_answer(&w, m, last, last + 1, MIRROR_STEP_FOLLOW);
			seed("mirror", w.data[0], w.data + 1, w.size - 1);
			writer_clear(&w);
		}
	writer_free(&w);
}

static void feed(void)
{
	fuzz_weak_crc = true;
	struct mvcc *m = feed_store_open();
	feed_requests(m);
	feed_answers(m);
	mvcc_close(m);
	fuzz_weak_crc = false;
}

#define BOLT_PAGE_BYTES 512u
#define TEXT(literal)                                                                              \
	{                                                                                          \
		literal, sizeof(literal) - 1                                                       \
	}
#define ETCD_REVISION(main, sub) "\0\0\0\0\0\0\0" main "_\0\0\0\0\0\0\0" sub

static void bolt_header(struct writer *w, uint64_t id, uint16_t type, size_t count)
{
	writer_u64(w, id);
	writer_u16(w, type);
	writer_u16(w, (uint16_t)count);
	writer_u32(w, 0);
}

static void bolt_pad(struct writer *w)
{
	while (w->size % BOLT_PAGE_BYTES != 0)
		writer_u8(w, 0);
}

/* Appends a leaf. `pairs` has a key and a value for each element. */
static void bolt_leaf(struct writer *w, uint64_t id, uint32_t flags, const struct span *pairs,
		      size_t count)
{
	size_t before = 0;
	bolt_header(w, id, BOLT_PAGE_LEAF, count);
	for (size_t i = 0; i < count; i++) {
		writer_u32(w, flags);
		writer_u32(w, (uint32_t)((count - i) * BOLT_ELEMENT_BYTES + before));
		writer_u32(w, (uint32_t)pairs[2 * i].size);
		writer_u32(w, (uint32_t)pairs[2 * i + 1].size);
		before += pairs[2 * i].size + pairs[2 * i + 1].size;
	}
	for (size_t i = 0; i < 2 * count; i++)
		writer_raw(w, pairs[i].data, pairs[i].size);
}

/* The bucket `key` has a branch in page 5, and its leaves in pages 6 and 7. The bucket `lease` is
 * inline, and the others have a page each. */
static const struct {
	size_t count;
	struct span pairs[8];
} etcd_leaves[] = {
	{2, {TEXT("authEnabled"), TEXT("\1"), TEXT("authRevision"), TEXT("\0\0\0\0\0\0\0\7")}},
	{1, {TEXT("r"), TEXT("\n\1r\22\10\10\2\22\1a\32\1b")}},
	{1, {TEXT("u"), TEXT("\n\1u\22\1h\32\1r\42\2\10\1")}},
	{0, {{0}}},
	{3,
	 {TEXT(ETCD_REVISION("\2", "\0")), TEXT("\n\1a\20\2\30\2\40\1\52\1v\60\5"),
	  TEXT(ETCD_REVISION("\4", "\0") "t"), TEXT("\n\3x/y"), TEXT(ETCD_REVISION("\5", "\0")),
	  TEXT("\n\5a/b/c\20\5\30\5\40\1\60\6")}},
	{4,
	 {TEXT(ETCD_REVISION("\7", "\0") "t"), TEXT("\n\5a/b/c"), TEXT(ETCD_REVISION("\7", "\1")),
	  TEXT("\n\3a/b\20\7\30\7\40\1"), TEXT(ETCD_REVISION("\7", "\2")),
	  TEXT("\n\1a\20\2\30\7\40\2\52\1w"), TEXT(ETCD_REVISION("\10", "\0")), TEXT("")}},
	{1, {TEXT("scheduledCompactRev"), TEXT(ETCD_REVISION("\4", "\0"))}},
};

static void etcd_buckets(struct writer *w, uint64_t id)
{
#define BUCKET(name, page) TEXT(name), TEXT(page "\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0")
	const struct span lease[] = {TEXT("\0\0\0\0\0\0\0\5"), TEXT("\10\5\20\74")};
	struct span buckets[] = {BUCKET("auth", "\2"),      BUCKET("authRoles", "\3"),
				 BUCKET("authUsers", "\4"), BUCKET("key", "\5"),
				 BUCKET("lease", "\0"),     BUCKET("meta", "\10")};
	struct writer inlined = {0};
	writer_raw(&inlined, buckets[9].data, buckets[9].size);
	bolt_leaf(&inlined, 0, 0, lease, 1);
	buckets[9] = (struct span){inlined.data, inlined.size};
	bolt_leaf(w, id, BOLT_LEAF_BUCKET, buckets, 6);
	writer_free(&inlined);
}

static void etcd_snapshot(void)
{
	const uint64_t root = 9;
	const uint32_t words[] = {BOLT_MAGIC, BOLT_VERSION, BOLT_PAGE_BYTES, 0};
	const uint64_t numbers[] = {root, 0, BOLT_NO_FREELIST, root + 1};
	struct writer w = {0};
	for (uint64_t id = 0; id <= root; id++, bolt_pad(&w)) {
		if (id < 2) {
			bolt_header(&w, id, BOLT_PAGE_META, 0);
			writer_raw(&w, words, sizeof(words));
			writer_raw(&w, numbers, sizeof(numbers));
		} else if (id == 5) {
			bolt_header(&w, id, BOLT_PAGE_BRANCH, 2);
			writer_raw(&w, (uint64_t[]){0, 6, 0, 7}, 2 * BOLT_ELEMENT_BYTES);
		} else if (id < root) {
			bolt_leaf(&w, id, 0, etcd_leaves[id - 2].pairs, etcd_leaves[id - 2].count);
		} else {
			etcd_buckets(&w, id);
		}
	}
	seed("move_in", 0, w.data, w.size);
	seed("move_in", 1, w.data, w.size);
	writer_free(&w);
}

int main(int argc, char **argv)
{
	if (argc != 2) {
		fprintf(stderr, "usage: seeds DIR\n");
		return 2;
	}
	top = argv[1];
	peer();
	join();
	raft();
	wal();
	command();
	entry();
	typed();
	client();
	draft();
	undo();
	saves();
	payload();
	lease_frames();
	fleet_report_rows();
	etcd();
	etcd_auth();
	feed();
	snapshot(0);
	snapshot(1);
	pack();
	etcd_snapshot();
	return 0;
}
