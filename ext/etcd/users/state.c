/* state.c: builds, encodes and decodes the etcd users and roles of one root (a directory of keys).
 *
 * The metadata value is named "auth/SCOPE". SCOPE is the root's kv_lease_scope, in 16 hex digits.
 *
 *   u8 version (1), bytes root, u8 enabled, u64 revision, 16 bytes secret
 *   u32 count, and for each user: bytes name, bytes hash, u8 no_password, u64 generation,
 *                                 u64 added, u32 count, and for each of its roles: bytes name
 *   u32 count, and for each role: bytes name,
 *                                 u32 count, and for each grant: u8 access, bytes key, bytes end
 *
 * A value is valid if the functions that build a state accept all of its parts. */
#include "ext/etcd/users/state.h"

#include "base/alloc.h"
#include "base/secret.h"
#include "ext/etcd/keys/space.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define VERSION 1

/* A state owns a list of these allocations, which hold the bytes that it has copied. */
struct auth_memory {
	struct auth_memory *next;
	size_t total; /* The bytes of this and all earlier copies, with a length field for each. */
	size_t size;
	uint8_t bytes[];
};

struct span auth_state_keep(struct auth_state *s, struct span bytes)
{
	struct auth_memory *copy = xmalloc(sizeof(*copy) + bytes.size);
	copy->next = s->memory;
	copy->total = (s->memory ? s->memory->total : 0) + sizeof(uint32_t) + bytes.size;
	copy->size = bytes.size;
	span_copy(copy->bytes, bytes);
	s->memory = copy;
	return (struct span){copy->bytes, bytes.size};
}

static bool has_room(const struct auth_state *s, size_t bytes)
{
	return s->memory->total + bytes <= AUTH_STATE_BYTES_MAX;
}

void auth_state_init(struct auth_state *s, struct span root)
{
	*s = (struct auth_state){.revision = 1};
	s->root = auth_state_keep(s, root);
}

void auth_state_done(struct auth_state *s)
{
	for (uint32_t i = 0; i < s->users_count; i++)
		free(s->users[i].roles);
	for (uint32_t i = 0; i < s->roles_count; i++)
		free(s->roles[i].grants);
	free(s->users);
	free(s->roles);
	for (struct auth_memory *copy = s->memory, *next; copy; copy = next) {
		next = copy->next;
		explicit_bzero(copy->bytes, copy->size);
		free(copy);
	}
	explicit_bzero(s, sizeof(*s));
}

/* Returns true if the name has 1 to AUTH_NAME_MAX bytes, and no NUL. */
static bool auth_name_valid(struct span name)
{
	return name.size > 0 && name.size <= AUTH_NAME_MAX && !memchr(name.data, 0, name.size);
}

/* Searches a sorted array whose elements begin with their name. Returns the element, or NULL. *at
 * receives the index at which the name is or belongs. */
static void *search_by_name(const void *array, uint32_t count, size_t size, struct span name,
			    uint32_t *at)
{
	uint32_t low = 0, high = count;
	while (low < high) {
		uint32_t middle = low + (high - low) / 2;
		struct span *element = (void *)((char *)array + middle * size);
		int order = span_compare(*element, name);
		if (order == 0) {
			*at = middle;
			return element;
		}
		if (order < 0)
			low = middle + 1;
		else
			high = middle;
	}
	*at = low;
	return NULL;
}

/* Opens a gap at index `at`, and returns the array, which doubles when *count is a power of two. */
static void *open_gap(void *array, uint32_t *count, size_t size, uint32_t at)
{
	if ((*count & (*count - 1)) == 0)
		array = xrealloc(array, (*count ? 2 * (size_t)*count : 1) * size);
	char *place = (char *)array + at * size;
	memmove(place + size, place, (*count - at) * size);
	++*count;
	return array;
}

struct auth_user *auth_find_user(const struct auth_state *s, struct span name)
{
	uint32_t at;
	return search_by_name(s->users, s->users_count, sizeof(*s->users), name, &at);
}

struct auth_role *auth_find_role(const struct auth_state *s, struct span name)
{
	uint32_t at;
	return search_by_name(s->roles, s->roles_count, sizeof(*s->roles), name, &at);
}

bool auth_user_has_role(const struct auth_user *u, struct span role)
{
	uint32_t at;
	return search_by_name(u->roles, u->roles_count, sizeof(*u->roles), role, &at);
}

int auth_add_user(struct auth_state *s, struct span name, struct span hash, enum auth_login login)
{
	uint32_t at;
	if (!auth_name_valid(name) || hash.size > AUTH_HASH_MAX)
		return -EINVAL;
	if (search_by_name(s->users, s->users_count, sizeof(*s->users), name, &at))
		return -EEXIST;
	if (!has_room(s, name.size + hash.size))
		return -ENOSPC;
	s->users = open_gap(s->users, &s->users_count, sizeof(*s->users), at);
	s->users[at] = (struct auth_user){.no_password = login == AUTH_LOGIN_NO_PASSWORD};
	s->users[at].name = auth_state_keep(s, name);
	s->users[at].hash = auth_state_keep(s, hash);
	return 0;
}

int auth_add_user_role(struct auth_state *s, struct span user, struct span name)
{
	struct auth_user *u = auth_find_user(s, user);
	uint32_t at;
	if (!u)
		return -ENOENT;
	if (!auth_name_valid(name))
		return -EINVAL;
	if (search_by_name(u->roles, u->roles_count, sizeof(*u->roles), name, &at))
		return -EEXIST;
	if (!has_room(s, name.size))
		return -ENOSPC;
	u->roles = open_gap(u->roles, &u->roles_count, sizeof(*u->roles), at);
	u->roles[at] = auth_state_keep(s, name);
	return 0;
}

int auth_add_role(struct auth_state *s, struct span name)
{
	uint32_t at;
	if (!auth_name_valid(name))
		return -EINVAL;
	if (search_by_name(s->roles, s->roles_count, sizeof(*s->roles), name, &at))
		return -EEXIST;
	if (!has_room(s, name.size))
		return -ENOSPC;
	s->roles = open_gap(s->roles, &s->roles_count, sizeof(*s->roles), at);
	s->roles[at] = (struct auth_role){.name = auth_state_keep(s, name)};
	return 0;
}

int auth_add_grant(struct auth_state *s, struct span role, const struct auth_grant *grant)
{
	struct auth_role *r = auth_find_role(s, role);
	if (!r)
		return -ENOENT;
	if (grant->access > AUTH_READ_WRITE)
		return -EINVAL;
	if (!has_room(s, grant->key.size + grant->end.size))
		return -ENOSPC;
	uint32_t at = r->grants_count;
	while (at > 0 && span_compare(r->grants[at - 1].key, grant->key) > 0)
		at--;
	r->grants = open_gap(r->grants, &r->grants_count, sizeof(*r->grants), at);
	r->grants[at].access = grant->access;
	r->grants[at].key = auth_state_keep(s, grant->key);
	r->grants[at].end = auth_state_keep(s, grant->end);
	return 0;
}

static void write_span(struct writer *w, struct span bytes)
{
	writer_bytes(w, bytes.data, bytes.size);
}

static void encode_user(struct writer *w, const struct auth_user *u)
{
	write_span(w, u->name);
	write_span(w, u->hash);
	writer_u8(w, u->no_password);
	writer_u64(w, u->generation);
	writer_u64(w, u->added);
	writer_u32(w, u->roles_count);
	for (uint32_t i = 0; i < u->roles_count; i++)
		write_span(w, u->roles[i]);
}

static void encode_role(struct writer *w, const struct auth_role *r)
{
	write_span(w, r->name);
	writer_u32(w, r->grants_count);
	for (uint32_t i = 0; i < r->grants_count; i++) {
		writer_u8(w, r->grants[i].access);
		write_span(w, r->grants[i].key);
		write_span(w, r->grants[i].end);
	}
}

int auth_state_encode(const struct auth_state *s, struct writer *w)
{
	size_t start = w->size;
	writer_u8(w, VERSION);
	write_span(w, s->root);
	writer_u8(w, s->enabled);
	writer_u64(w, s->revision);
	writer_raw(w, s->secret, sizeof(s->secret));
	writer_u32(w, s->users_count);
	for (uint32_t i = 0; i < s->users_count; i++)
		encode_user(w, &s->users[i]);
	writer_u32(w, s->roles_count);
	for (uint32_t i = 0; i < s->roles_count; i++)
		encode_role(w, &s->roles[i]);
	return w->size - start > AUTH_STATE_BYTES_MAX ? -ENOSPC : 0;
}

static bool read_flag(struct reader *r)
{
	uint8_t flag = reader_u8(r);
	if (flag > 1)
		reader_fail(r);
	return flag;
}

static void decode_user(struct reader *r, struct auth_state *s)
{
	struct span name = reader_bytes(r, AUTH_NAME_MAX);
	struct span hash = reader_bytes(r, AUTH_HASH_MAX);
	if (auth_add_user(s, name, hash,
			  read_flag(r) ? AUTH_LOGIN_NO_PASSWORD : AUTH_LOGIN_PASSWORD) < 0) {
		reader_fail(r);
		return;
	}
	struct auth_user *u = auth_find_user(s, name);
	u->generation = reader_u64(r);
	u->added = reader_u64(r);
	for (uint32_t left = reader_u32(r); left > 0 && !r->failed; left--)
		if (auth_add_user_role(s, name, reader_bytes(r, AUTH_NAME_MAX)) < 0)
			reader_fail(r);
}

static void decode_role(struct reader *r, struct auth_state *s)
{
	struct span name = reader_bytes(r, AUTH_NAME_MAX);
	if (auth_add_role(s, name) < 0)
		reader_fail(r);
	for (uint32_t left = reader_u32(r); left > 0 && !r->failed; left--) {
		struct auth_grant grant = {.access = reader_u8(r)};
		grant.key = reader_bytes(r, AUTH_STATE_BYTES_MAX);
		grant.end = reader_bytes(r, AUTH_STATE_BYTES_MAX);
		if (auth_add_grant(s, name, &grant) < 0)
			reader_fail(r);
	}
}

int auth_state_decode(struct span bytes, struct auth_state *out)
{
	struct reader r = reader_over(bytes.data, bytes.size);
	struct auth_state s;
	if (reader_u8(&r) != VERSION || bytes.size > AUTH_STATE_BYTES_MAX)
		return -EBADMSG;
	auth_state_init(&s, reader_bytes(&r, MVCC_KEY_MAX));
	s.enabled = read_flag(&r);
	s.revision = reader_u64(&r);
	struct span secret = reader_raw(&r, sizeof(s.secret));
	if (!r.failed)
		memcpy(s.secret, secret.data, sizeof(s.secret));
	for (uint32_t left = reader_u32(&r); left > 0 && !r.failed; left--)
		decode_user(&r, &s);
	for (uint32_t left = reader_u32(&r); left > 0 && !r.failed; left--)
		decode_role(&r, &s);
	if (!reader_done(&r)) {
		auth_state_done(&s);
		return -EBADMSG;
	}
	*out = s;
	return 0;
}

struct span auth_meta_name(struct span root, char name[AUTH_META_NAME_BYTES])
{
	int size = snprintf(name, AUTH_META_NAME_BYTES, AUTH_META_PREFIX "%016" PRIx64,
			    kv_lease_scope(root));
	return (struct span){name, (size_t)size};
}

int auth_state_load(struct mvcc *m, struct span root, struct auth_state *out)
{
	char name[AUTH_META_NAME_BYTES];
	void *value;
	size_t size;
	int error = mvcc_get_meta(m, auth_meta_name(root, name), &value, &size);
	if (error == -ENOENT)
		auth_state_init(out, root);
	if (error)
		return error == -ENOENT ? 0 : error;
	error = auth_state_decode((struct span){value, size}, out);
	explicit_bzero(value, size);
	free(value);
	return error ? -EIO : 0;
}

/* Returns true if a corrupt metadata value may have held users and roles. Valid names begin with
 * lowercase letters and slashes, so any other name is itself corrupt, and may have been "auth/". */
static bool may_have_been_state(struct span name, struct span value)
{
	const size_t prefix = strlen(AUTH_META_PREFIX);
	const char *text = name.data;
	struct auth_state s = {0};
	bool may = auth_state_decode(value, &s) == 0 ||
		   (name.size >= prefix && memcmp(text, AUTH_META_PREFIX, prefix) == 0);
	auth_state_done(&s);
	for (size_t i = 0; i < prefix && i < name.size; i++)
		may |= text[i] != '/' && (text[i] < 'a' || text[i] > 'z');
	return may;
}

/* Encodes a state for the top directory that locks out all etcd clients, after corrupt users and
 * roles were deleted. The `present` state is kept if authentication is on, which already blocks the
 * other roots. Otherwise its users are dropped, or they could read the keys of all roots. */
static void encode_closed(struct span present, struct writer *out)
{
	struct auth_state s = {0};
	if (auth_state_decode(present, &s) != 0 || !s.enabled) {
		auth_state_done(&s);
		auth_state_init(&s, (struct span){"", 0});
		s.enabled = true;
		secret_random(s.secret, sizeof(s.secret));
	}
	auth_state_encode(&s, out);
	auth_state_done(&s);
}

struct mvcc_stand_in auth_stand_in(char name[AUTH_META_NAME_BYTES])
{
	return (struct mvcc_stand_in){
		.format = MVCC_FORMAT_AUTH,
		.replaces = may_have_been_state,
		.name = auth_meta_name((struct span){"", 0}, name),
		.encode = encode_closed,
		.loss = "users and roles of etcd's API: its clients are refused until you run "
			"`tallyctl etcd-auth disable /`"};
}
