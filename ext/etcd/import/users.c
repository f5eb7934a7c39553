/* users.c: decodes the users and roles of etcd's snapshot.
 *
 * A stopped member's database has no checksum. So anything unknown in the bucket `auth` counts as
 * damage, because ignoring it could turn authentication off. */
#include "ext/etcd/bolt/format.h"
#include "ext/etcd/import/fields.h"
#include "ext/etcd/import/etcd_db.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>

static int users_result(struct etcd_db *s, int error, const char *kind, struct span name)
{
	if (error == -ENOSPC)
		return error_fail(s->why, error,
				  "%s: its users and roles take over %uK: delete some in etcd",
				  s->request->file, AUTH_STATE_BYTES_MAX >> 10);
	if (error)
		return etcd_db_refuse(s, -EBADMSG, kind, name,
				      "is damaged, or has a name of over 255 bytes or with a NUL");
	return 0;
}

static int users_read_setting(void *ctx, struct span key, struct span value)
{
	struct etcd_db *s = ctx;
	struct reader r = reader_over(value.data, value.size);
	if (span_equal(key, span_of_string(ETCD_AUTH_ENABLED))) {
		const uint8_t enabled = reader_u8(&r);
		s->auth.enabled = enabled;
		if (enabled > 1)
			reader_fail(&r);
	} else if (span_equal(key, span_of_string(ETCD_AUTH_REVISION))) {
		const uint64_t revision = __builtin_bswap64(reader_u64(&r));
		s->auth.revision = MAX(revision, 1);
		if (revision > INT64_MAX)
			reader_fail(&r);
	} else {
		reader_fail(&r);
	}
	return reader_done(&r) ? 0 : bolt_damaged(s->bolt, "its bucket \"auth\" is invalid");
}

/* Adds a user from etcd's protobuf (1 name, 2 password hash, 4 options), and then its roles (3). */
static int users_add(struct auth_state *auth, struct span name, struct span message)
{
	struct reader r = reader_over(message.data, message.size);
	struct span own_name = {0}, hash = {0}, options = {0};
	bool no_password = false;
	struct field f;
	while (field_next(&r, &f)) {
		if (f.tag == FIELD_BYTES(1))
			own_name = f.bytes;
		else if (f.tag == FIELD_BYTES(2))
			hash = f.bytes;
		else if (f.tag == FIELD_BYTES(4))
			options = f.bytes;
	}
	struct reader option = reader_over(options.data, options.size);
	while (field_next(&option, &f))
		no_password |= f.tag == FIELD_NUMBER(1) && f.number != 0;
	if (r.failed || option.failed || !span_equal(name, own_name))
		return -EINVAL;
	int error = auth_add_user(auth, name, hash,
				  no_password ? AUTH_LOGIN_NO_PASSWORD : AUTH_LOGIN_PASSWORD);
	for (r = reader_over(message.data, message.size); !error && field_next(&r, &f);)
		if (f.tag == FIELD_BYTES(3))
			error = auth_add_user_role(auth, name, f.bytes);
	return error;
}

static int users_read_user(void *ctx, struct span name, struct span value)
{
	struct etcd_db *s = ctx;
	return users_result(s, users_add(&s->auth, name, value), "the user", name);
}

/* Decodes etcd's protobuf Permission (1 type, 2 key, 3 range end), and adds it to the role. */
static int users_add_grant(struct auth_state *auth, struct span role, struct span message)
{
	struct reader r = reader_over(message.data, message.size);
	struct auth_grant grant = {.access = AUTH_READ};
	for (struct field f; field_next(&r, &f);) {
		if (f.tag == FIELD_NUMBER(1) && f.number <= AUTH_READ_WRITE)
			grant.access = (uint8_t)f.number;
		else if (f.tag == FIELD_BYTES(2))
			grant.key = f.bytes;
		else if (f.tag == FIELD_BYTES(3))
			grant.end = f.bytes;
		else
			reader_fail(&r);
	}
	return r.failed ? -EINVAL : auth_add_grant(auth, role, &grant);
}

/* Decodes etcd's protobuf Role (1 name, 2 permissions). The name must match the entry's key. */
static int users_read_role(void *ctx, struct span name, struct span value)
{
	struct etcd_db *s = ctx;
	struct reader r = reader_over(value.data, value.size);
	bool named = false;
	int error = auth_add_role(&s->auth, name);
	for (struct field f; !error && field_next(&r, &f);) {
		if (f.tag == FIELD_BYTES(1))
			named = span_equal(f.bytes, name);
		else if (f.tag == FIELD_BYTES(2))
			error = users_add_grant(&s->auth, name, f.bytes);
	}
	if (!error && (r.failed || !named))
		error = -EINVAL;
	return users_result(s, error, "the role", name);
}

int etcd_db_read_users(struct etcd_db *s)
{
	int settings, users, roles;
	if ((settings = bolt_each(s->bolt, ETCD_BUCKET_AUTH, users_read_setting, s)) < 0)
		return settings;
	if ((users = bolt_each(s->bolt, ETCD_BUCKET_USERS, users_read_user, s)) < 0)
		return users;
	if ((roles = bolt_each(s->bolt, ETCD_BUCKET_ROLES, users_read_role, s)) < 0)
		return roles;
	/* Each result is 1 if the bucket exists, or else 0. All three must agree. */
	if (settings != users || users != roles)
		return bolt_damaged(s->bolt, "a bucket of its users and roles is missing");
	return 0;
}
