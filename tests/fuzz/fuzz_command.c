/* Fuzzes the command codec and apply.
 *
 * A single command is decoded and encoded again. A list of commands, raw or generated from the
 * input, is applied to two stores. The second store is sometimes closed and reopened in between.
 * Apply may fail only with the command's own error, and both stores must end with the same hash. */
#include "base/error.h"
#include "tests/fuzz/fuzz.h"

#include "store/apply/apply.h"
#include "ext/etcd/users/change.h"
#include "store/command/acl.h"
#include "ext/etcd/keys/txn.h"
#include "store/tables/draft.h"

#include <errno.h>
#include <sys/stat.h>

/* Takes the input as a transaction of etcd's API, and as a path. */
static void round_trip_kv(struct span bytes)
{
	char key[MVCC_KEY_MAX];
	struct kv_txn t = {0};
	struct writer w = {0};
	if (kv_txn_decode(bytes, &t) == 0) {
		kv_txn_encode(&w, &t);
		FUZZ_CHECK(span_equal(bytes, (struct span){w.data, w.size}));
	}
	if (command_key_valid(bytes)) {
		FUZZ_CHECK(kv_key_of(bytes, key) <= bytes.size);
		kv_other_spelling(bytes, bytes.size % 2 ? S_IFDIR : S_IFREG, &w);
	}
	kv_txn_done(&t);
	writer_free(&w);
}

static void round_trip(struct span bytes)
{
	struct command c, again;
	struct command_id id;
	struct writer w = {0}, w2 = {0};

	round_trip_kv(bytes);
	if (command_decode(bytes, &c) != 0)
		return;
	FUZZ_CHECK(command_peek_id(bytes, &id) == 0 && id.sequence == c.id.sequence &&
		   id.origin == c.id.origin);
	command_encode(&w, &c);
	FUZZ_CHECK(command_decode((struct span){w.data, w.size}, &again) == 0);
	command_encode(&w2, &again);
	FUZZ_CHECK(w.size == w2.size && memcmp(w.data, w2.data, w.size) == 0);
	command_done(&c);
	command_done(&again);
	writer_free(&w);
	writer_free(&w2);
}

struct world {
	const char *dir;
	struct mvcc *m;
	struct apply *a;
};

static void world_open(struct world *w)
{
	struct error why;
	struct mvcc_config config = {
		.dir = w->dir, .cluster_id = 7, .map_bytes = 64u << 20, .no_sync = true};
	FUZZ_CHECK(mvcc_open(&config, &w->m, &why) == 0);
	FUZZ_CHECK(apply_open(w->m, &w->a) == 0);
}

static void world_close(struct world *w)
{
	apply_close(w->a);
	mvcc_close(w->m);
}

/* --- generating a command from the input --- */

static struct span draw_key(struct reader *in)
{
	static const char *const keys[] = {"a",       "b",   "a/b", "a/c",  "d",  "d/e",
					   "d/e/f",   "g",   "",    "a//b", "..", "a/",
					   "d/e/f/g", "h@1", "%a",  "%a="};
	const char *key = keys[reader_u8(in) % 16];
	return (struct span){key, strlen(key)};
}

static struct span draw_bytes(struct reader *in)
{
	static const char filler[40000] = {'f'};
	uint8_t size = reader_u8(in);
	if (size >= 0xf0)
		return (struct span){filler, (size_t)(size - 0xef) * 2500};
	return reader_raw(in, size % 32u);
}

static void draw_content(struct reader *in, struct command *c)
{
	static struct command_range ranges[4];
	c->write.ranges_count = reader_u8(in) % 4u;
	for (uint32_t i = 0; i < c->write.ranges_count; i++)
		ranges[i] = (struct command_range){reader_u16(in), draw_bytes(in)};
	c->write.ranges = ranges;
	c->write.flags = reader_u8(in) % 16u;
	c->write.truncate_to = reader_u8(in) % 2 ? COMMAND_NO_TRUNCATE : reader_u16(in);
	c->write.extend_to = reader_u16(in) % 4 ? 0 : reader_u16(in);
}

/* Generates a change of etcd's users and roles, among two names. */
static struct command draw_auth(struct reader *in, struct span root)
{
	static const struct span names[] = {{"root", 4}, {"d", 1}};
	static struct writer bytes;
	const uint8_t action = reader_u8(in), how = reader_u8(in);
	writer_clear(&bytes);
	auth_change_encode(&bytes,
			   &(struct auth_change){
				   .action = 1 + action % AUTH_ROLE_REVOKE,
				   .user = names[how & 1],
				   .role = names[how >> 1 & 1],
				   .secret = {"0123456789abcdef", AUTH_SECRET_BYTES},
				   .grant = {how % 3u, names[how >> 2 & 1], {"", how >> 3 & 1}}});
	return (struct command){
		.type = COMMAND_AUTH, .key = root, .value = {bytes.data, bytes.size}};
}

/* Generates a transaction of etcd's API. Its branches are often, but not always, valid. */
static struct command draw_kv(struct reader *in)
{
	static struct writer bytes;
	struct kv_txn t = {0};
	uint8_t how = reader_u8(in);
	uint16_t count = 1 + how % 8u, compares = 0;
	if (how % 128u >= 104 && how % 128u < 120)
		return draw_auth(in, (struct span){"d", how >> 7});
	if (how % 128u >= 120)
		return (struct command){.type = COMMAND_KV_COMPACT,
					.key = {"d", how >> 7},
					.compact.revision = how % 8u};
	for (uint16_t i = 0; i < count; i++) {
		uint8_t kind = reader_u8(in), detail = reader_u8(in);
		struct kv_step s = {.type = compares > 0     ? KV_COMPARE
					    : kind % 4u == 0 ? KV_IF
							     : KV_RANGE + kind % 3u,
				    .target = detail % 5u,
				    .relation = detail / 8u % 4u,
				    .flags = detail >= 224 ? detail % 4u : 0,
				    .number = kind / 64u};
		s.range.key = draw_key(in);
		s.range.end = detail & 32 ? draw_key(in) : (struct span){"", detail >> 6 & 1};
		s.value = draw_bytes(in);
		compares = s.type == KV_IF ? detail % 3 : compares - (compares > 0);
		s.success = i + 1 + compares;
		s.failure = s.success + detail / 4u % 3u;
		s.end = count;
		kv_txn_add(&t, &s);
	}
	writer_clear(&bytes);
	kv_txn_encode(&bytes, &t);
	kv_txn_done(&t);
	return (struct command){
		.type = COMMAND_KV, .key = {"d", how >> 7}, .value = {bytes.data, bytes.size}};
}

/* Uses only a few lease ids, so that commands often refer to the same lease. */
static void draw_lease(struct reader *in, struct command *c)
{
	c->lease.id = 1 + reader_u8(in) % 3u;
	c->lease.ttl_s = reader_u8(in) % 8u;
	c->lease.renewals = reader_u8(in) % 3u;
	c->lease.scope = c->lease.ttl_s % 2 ? kv_lease_scope((struct span){NULL, 0}) : 0;
	if (c->type == COMMAND_PUT && reader_u8(in) % 2)
		c->write.flags |= WRITE_LEASED;
}

/* Uses a few owners and two files, so that locks conflict. The lock sessions are the leases of
 * draw_lease. */
static void draw_lock(struct reader *in, struct command *c)
{
	uint8_t who = reader_u8(in), how = reader_u8(in);
	c->locking.lock = (struct lock){.lease = 1 + who % 3u,
					.ino = 1 + who / 4u % 2u,
					.owner = who / 8u % 4u,
					.handle = who / 32u % 4u};
	c->locking.lock.start = reader_u8(in) % 8u;
	c->locking.lock.end = how % 8u == 7 ? UINT64_MAX : c->locking.lock.start + how % 8u;
	c->locking.lock.kind = how & 8 ? LOCK_KIND_POSIX : LOCK_KIND_FLOCK;
	c->locking.lock.exclusive = how & 16;
	c->locking.request = 1 + reader_u8(in) % 16u;
	c->locking.flags = how / 32u % 4u;
}

/* Generates an access ACL or a default ACL. Only its permission bits can be invalid. */
static void draw_acl(struct reader *in, struct command *c)
{
	static uint8_t acl[] = {2, 0, 0,   0,   1,   0,   0,  0, 255, 255, 255, 255, 2,   0,  0,
				0, 1, 0,   0,   0,   4,   0,  0, 0,   255, 255, 255, 255, 16, 0,
				0, 0, 255, 255, 255, 255, 32, 0, 0,   0,   255, 255, 255, 255};
	const char *name = reader_u8(in) % 2 ? ACL_ACCESS : ACL_DEFAULT;
	c->key2 = (struct span){name, strlen(name)};
	for (size_t at = 6; at < sizeof(acl); at += 8)
		acl[at] = reader_u8(in) % 9u;
	c->value = (struct span){acl, sizeof(acl)};
}

/* Generates a tree entry or a block for a draft. */
static void draw_draft_data(struct reader *in, uint8_t verb, struct writer *out)
{
	static const uint32_t types[] = {S_IFDIR, S_IFREG, S_IFLNK, S_IFIFO};
	uint8_t how = reader_u8(in);
	struct tree_entry e = {.key = draw_key(in),
			       .mode = types[how % 4] | 0644,
			       .source = how / 4 % 4,
			       .file = how / 64};
	struct span content = draw_bytes(in);
	e.size = content.size;
	if (e.source == TREE_INLINE)
		e.data = content;
	if (verb == DRAFT_BLOCKS)
		draft_block_encode(out, &(struct draft_block){how % 4u, how / 4u % 2u, content});
	else
		tree_entry_encode(out, &e);
}

/* Generates the names of a DRAFT_REVERT, from the root on. Most expect their present state. */
static void draw_draft_names(struct reader *in, struct mvcc *m, uint32_t count, struct writer *out)
{
	for (uint32_t i = 0; i < count; i++) {
		struct draft_name n = {.key = i > 0 ? draw_key(in) : (struct span){"", 0}};
		uint8_t how = reader_u8(in);
		struct record now = {0};
		n.revision = mvcc_revision(m) - how % 8u;
		if (how < 240 && mvcc_get(m, n.key, 0, &now) == 0)
			n.expected = now.modified.main;
		record_done(&now);
		draft_name_encode(out, &n);
	}
}

static struct command draw_draft(struct reader *in, struct mvcc *m)
{
	static struct writer value, data;
	uint8_t how = reader_u8(in);
	struct draft_step s = {.verb = 1 + reader_u8(in) % DRAFT_NAMES,
			       .count = 1 + how % 4u,
			       .confirm_s = how / 4u % 2u};
	s.revision = mvcc_revision(m) - reader_u8(in) % 8u;
	s.path = s.verb == DRAFT_REVERT && how % 32u < 28 ? (struct span){0} : draw_key(in);
	writer_clear(&value);
	writer_clear(&data);
	if (s.verb == DRAFT_ENTRIES || s.verb == DRAFT_BLOCKS)
		draw_draft_data(in, s.verb, &data);
	if (s.verb == DRAFT_NAMES)
		draw_draft_names(in, m, s.count, &data);
	s.data = (struct span){data.data, data.size};
	draft_step_encode(&value, &s);
	return (struct command){.type = COMMAND_DRAFT,
				.lease.id = 1 + how / 128u,
				.value = {value.data, value.size},
				.space.room = 1u << 20,
				.author = {.known = true, .user = "u", .node = "n"}};
}

static struct command draw_command(struct reader *in, uint64_t revision)
{
	struct command c = {.type = (uint8_t)(1 + reader_u8(in) % 25),
			    .write.truncate_to = COMMAND_NO_TRUNCATE};
	c.key = draw_key(in);
	c.key2 = draw_key(in);
	c.mode = reader_u16(in);
	c.ino = reader_u8(in) % 16 == 0 || c.type == COMMAND_LINK ? reader_u8(in) % 16u : 0;
	uint8_t how = reader_u8(in);
	c.delete.recursive = how % 4 == 1;
	c.rename.flags = reader_u8(in) % 4u;
	c.xattr.flags = reader_u8(in) % 4u;
	c.compact.revision = reader_u8(in) % 2 ? revision : reader_u8(in);
	c.reserve.id = reader_u8(in) % 8u;
	c.stage.id = reader_u8(in) % 8u;
	c.stage.chunk = reader_u8(in) % 4u;
	c.set.mask = reader_u8(in);
	c.set.size = reader_u16(in);
	/* The type 25 is unused, and stands for the expiry of a lease. */
	if (c.type == 25)
		c.type = COMMAND_LEASE_EXPIRE;
	if (c.type == COMMAND_WRITE)
		draw_content(in, &c);
	if (c.type == COMMAND_PUT || c.type == COMMAND_LEASE_EXPIRE ||
	    (c.type >= COMMAND_LEASE_GRANT && c.type <= COMMAND_LEASE_KEEPALIVE))
		draw_lease(in, &c);
	if (c.type >= COMMAND_LOCK && c.type <= COMMAND_LOCK_CANCEL)
		draw_lock(in, &c);
	if (c.type == COMMAND_WRITE && reader_u8(in) % 4 == 0) {
		c.write.flags |= WRITE_FENCED;
		c.lease.id = 1 + reader_u8(in) % 3u;
	}
	c.value = draw_bytes(in);
	c.dir_ino = reader_u8(in) % 4 == 0 ? 1 + reader_u8(in) % 4u : 0;
	c.dir2_ino = reader_u8(in) % 4 == 0 ? 1 + reader_u8(in) % 4u : 0;
	c.write.base = reader_u8(in) % 2 ? reader_u8(in) % (revision + 2) : 0;
	c.write.base_size = c.write.base ? reader_u8(in) : 0;
	if (c.type == COMMAND_SETXATTR && reader_u8(in) % 2)
		draw_acl(in, &c);
	c.create.umask = reader_u8(in) % 4 == 0 ? reader_u8(in) : 0;
	return c;
}

/* Small limits, so that some commands exceed them. */
static void draw_budget(struct reader *in, struct command *c)
{
	struct command_budget *b = &c->checks.budget;
	uint64_t *const limits[] = {&b->live_max,    &b->shared,   &b->revision_max,
				    &b->written_max, &b->capacity, &b->written_free};
	uint8_t which = reader_u8(in);
	c->uid = which / 64u;
	for (unsigned i = 0; i < sizeof(limits) / sizeof(limits[0]); i++)
		*limits[i] = which >> i & 1 ? reader_u16(in) : 0;
}

/* Generates a caller whose kernel has checked no permissions. A new file looks as if it came from a
 * mount. */
static void draw_rights(struct reader *in, struct command *c)
{
	uint8_t how = reader_u8(in);
	c->checks.rights.caller =
		(struct credentials){.uid = c->uid, .acl = how & 1, .complete = how & 2};
	c->checks.rights.caller.groups_count = how >> 2 & 1;
	c->checks.outsider = how & 8;
	c->write.shared = how & 16;
	if (c->type == COMMAND_WRITE && how & 64) {
		c->write.flags |= WRITE_CREATE | WRITE_NUMBERED;
		c->write.acl = how & 128 ? reader_bytes(in, 64) : (struct span){0};
	}
}

/* Adds a condition, and turns some puts into leased files. */
static void draw_condition(struct reader *in, uint64_t revision, struct command *c)
{
	const uint8_t how = reader_u8(in);
	c->format = FORMAT_CONDITIONS;
	c->checks.conditional = how & 1;
	c->checks.since = how & 2 ? revision + 1 - how / 32u : 0;
	if (c->type == COMMAND_PUT && how & 4)
		c->type = COMMAND_LEASED_FILE;
}

/* --- applying --- */

static struct span next_command(struct reader *in, const struct world *w, struct writer *out)
{
	writer_clear(out);
	uint8_t how = reader_u8(in), kind = how % 4;
	if (kind == 2) {
		struct command c = how & 4 ? draw_kv(in) : draw_draft(in, w->m);
		if (how >= 128)
			draw_budget(in, &c);
		if ((how & 24) == 24)
			c.format = how & 32 ? MVCC_FORMAT_8 : MVCC_FORMAT_7;
		command_encode(out, &c);
	} else if (kind == 0) {
		struct span raw = reader_bytes(in, 1 << 16);
		writer_raw(out, raw.data, raw.size);
	} else {
		struct command c = draw_command(in, mvcc_revision(w->m));
		/* The encoder cannot encode unknown command types, so only raw input covers
		 * them. */
		if (c.type == 14 || c.type == 17)
			c.type = COMMAND_PUT;
		if (how >= 128)
			draw_budget(in, &c);
		if (how >= 192)
			draw_rights(in, &c);
		if ((how & 24) == 24)
			c.format = MVCC_FORMAT_7;
		else if (how & 8 || c.type == COMMAND_LEASE_EXPIRE || c.type == COMMAND_AUTH)
			c.format = MVCC_FORMAT_6;
		else if (how & 16 && (c.type == COMMAND_PUT || c.type == COMMAND_RENAME ||
				      c.type == COMMAND_DELETE))
			draw_condition(in, mvcc_revision(w->m), &c);
		if (how & 32)
			c.client = (struct command_client){
				.known = true,
				.name = how & 64 ? AUTH_ROOT : (struct span){"d", 1}};
		command_encode(out, &c);
	}
	return (struct span){out->data, out->size};
}

/* Apply stops for good at such a command, so the fuzzer leaves it out. */
static bool is_too_old(struct span bytes)
{
	struct command c = {0};
	int error = command_decode(bytes, &c);
	command_done(&c);
	return error == -EPROTONOSUPPORT;
}

static void apply_one(struct world *w, uint64_t index, struct span bytes)
{
	struct apply_outcome out;
	apply_entry(w->a, index, 1, bytes, &out);
	FUZZ_CHECK(!out.stopped && mvcc_applied(w->m) == index);
	FUZZ_CHECK(out.result.error <= 0);
	writer_free(&out.result.reply);
}

static void check_equal(const struct world *a, const struct world *b)
{
	struct mvcc_hash ha, hb;
	mvcc_hash_now(a->m, &ha);
	mvcc_hash_now(b->m, &hb);
	FUZZ_CHECK(ha.hash == hb.hash && ha.revision == hb.revision &&
		   mvcc_revision(a->m) == mvcc_revision(b->m));
}

/* Two stores take twice the time, so most inputs use only one store. */
static void apply_all(struct reader in, bool twice)
{
	struct world a = {.dir = fuzz_path("one")}, b = {.dir = fuzz_path("two")};
	struct writer bytes = {0};
	uint64_t index = 0;

	fuzz_remove(a.dir);
	fuzz_remove(b.dir);
	world_open(&a);
	if (twice)
		world_open(&b);
	while (reader_left(&in) > 0 && index < 64) {
		bool reopens = reader_u8(&in) % 32 == 0;
		struct span command = next_command(&in, &a, &bytes);
		struct command_id id;
		index++;
		if (command_peek_id(command, &id) == 0) {
			/* Most commands get a new sequence number. One in 16 repeats the last
			 * number. */
			id = (struct command_id){.origin = 1,
						 .epoch = 1,
						 .sequence = index - (reader_u8(&in) % 16 == 0),
						 .low_water = 1};
			command_stamp_id(bytes.data, &id);
			command_stamp_time(bytes.data, (int64_t)index * 1000);
		}
		if (is_too_old(command))
			command.size = 0;
		apply_one(&a, index, command);
		if (!twice)
			continue;
		apply_one(&b, index, command);
		if (reopens) {
			world_close(&b);
			world_open(&b);
		}
	}
	if (twice) {
		check_equal(&a, &b);
		world_close(&b);
	}
	world_close(&a);
	writer_free(&bytes);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	if (size < 1 || size > 1 << 16)
		return 0;
	if (data[0] % 2 == 0)
		round_trip((struct span){data + 1, size - 1});
	else
		apply_all(reader_over(data + 1, size - 1), data[0] % 8 == 1);
	return 0;
}
