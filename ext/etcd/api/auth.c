/* Logins, and the methods of etcd's Auth service that change users and roles. Passwords are hashed
 * on another thread, and each change is one Raft command. A call that waits for a password has no
 * pending store operation (step), so it is freed as soon as its client leaves. call->state is a
 * struct etcd_auth, whose `secret` holds a hash or a new key. */
#include "ext/etcd/api/auth.h"

#include "base/alloc.h"
#include "base/clock.h"
#include "base/crc32c.h"
#include "base/secret.h"

#include <errno.h>
#include <stdlib.h>

struct etcd_auths {
	struct etcd_task task; /* This field is first, because its callback casts it. */
	struct etcd_service *service;
	struct passwords *passwords;
};

static struct etcd_auths *auths_of(const struct etcd_call *call)
{
	return ((struct etcd_shared *)call->service->methods)->auths;
}

/* Runs on the etcd thread, and resumes each call whose password job has finished. */
static void auths_take_results(struct etcd_task *task)
{
	struct password_result result;
	while (passwords_take(((struct etcd_auths *)task)->passwords, &result)) {
		struct etcd_auth *a = result.owner;
		a->job = NULL;
		if (!etcd_call_closed(a->call))
			a->then(a->call, &result);
	}
}

static void auths_wake(void *ctx)
{
	struct etcd_auths *all = ctx;
	etcd_post(all->service, &all->task);
}

struct etcd_auths *etcd_auths_new(struct etcd_service *service)
{
	struct etcd_auths *all = xcalloc(1, sizeof(*all));
	all->task.run = auths_take_results;
	all->service = service;
	all->passwords = passwords_new(auths_wake, all);
	return all;
}

void etcd_auths_stop(struct etcd_auths *all)
{
	passwords_free(all->passwords);
}

void etcd_auths_free(struct etcd_auths *all)
{
	free(all);
}

void etcd_auth_release(struct etcd_call *call)
{
	struct etcd_auth *a = call->state;
	if (a->job)
		passwords_cancel(auths_of(call)->passwords, a->job);
	explicit_bzero(a, sizeof(*a));
}

/* Queues a password for checking against `hash`, or for hashing if there is none, and then calls
 * `then`. Each pair of host and user gets a fair share of the queue. */
static void
await_password(struct etcd_call *call, struct span user, const char *password, struct span hash,
	       void (*then)(struct etcd_call *call, const struct password_result *result))
{
	struct etcd_auth *a = call->state;
	uint32_t party =
		crc32c(crc32c(0, call->host, strlen(call->host) + 1), user.data, user.size);
	a->call = call;
	a->then = then;
	a->job = passwords_submit(auths_of(call)->passwords, party, password, hash, a);
}

/* --- Logins --- */

/* Finishes a login once its password has been checked, and issues a token if it was right. */
static void login_answer(struct etcd_call *call, const struct password_result *result)
{
	Etcd__ResponseHeader header = etcd_current_header(call->service);
	Etcd__AuthenticateResponse response = ETCD__AUTHENTICATE_RESPONSE__INIT;
	const struct auth_view *view = guard_view(call->service);
	const struct span name =
		span_of_string(((const Etcd__AuthUserRequest *)call->request)->name);
	struct etcd_auth *a = call->state;
	const struct auth_user *u =
		view->enabled ? auth_find_user(&view->realm->state, name) : NULL;
	char token[AUTH_TOKEN_TEXT_BYTES];

	/* The password may have been changed while the old hash was checked. */
	if (!view->enabled) {
		etcd_call_finish(call, ETCD_AUTH_NOT_ENABLED);
	} else if (result->error == -EACCES || !u ||
		   !span_equal(u->hash, span_of_string(a->secret))) {
		etcd_call_finish(call, ETCD_AUTH_FAILED);
	} else if (result->error) {
		etcd_call_finish(call, etcd_error_from_errno(result->error));
	} else {
		auth_token_issue(&view->realm->state, header.cluster_id, name,
				 (uint64_t)(clock_wall_ns() / NS_PER_S), token);
		response.header = &header;
		response.token = token;
		etcd_call_send(call, &response.base);
	}
}

/* Begins a login after the read barrier: looks up the user, and queues the password check. The hash
 * is saved, so that login_answer can detect a concurrent password change. */
static void login_check(struct etcd_call *call)
{
	const Etcd__AuthUserRequest *r = (const void *)call->request;
	const struct auth_view *view = guard_view(call->service);
	const struct auth_user *u =
		view->enabled ? auth_find_user(&view->realm->state, span_of_string(r->name)) : NULL;

	/* "Closed" means that authentication is on above or below this etcd_root=. It gets its own
	 * error, because a client would continue without its password after "not enabled". */
	if (!view->enabled) {
		etcd_call_finish(call, view->closed ? ETCD_ROOT_CLOSED : ETCD_AUTH_NOT_ENABLED);
	} else if (u && u->no_password) {
		etcd_call_finish(call, ETCD_NO_PASSWORD_USER);
	} else if (!u || !r->password[0]) {
		etcd_call_finish(call, ETCD_AUTH_FAILED);
	} else {
		memcpy(((struct etcd_auth *)call->state)->secret, u->hash.data, u->hash.size);
		await_password(call, u->name, r->password, u->hash, login_answer);
	}
}

void etcd_authenticate(struct etcd_call *call)
{
	etcd_call_barrier(call, login_check);
}

/* --- Changes --- */

/* Translates the errors of auth_change_apply. */
static enum etcd_error change_error(enum auth_action action, int error)
{
	switch (-error) {
	case ESRCH:
		return action == AUTH_ENABLE ? ETCD_NO_ROOT_USER : ETCD_USER_NOT_FOUND;
	case ENOENT:
		return ETCD_ROLE_NOT_FOUND;
	case EEXIST:
		return action == AUTH_USER_ADD ? ETCD_USER_EXISTS : ETCD_ROLE_EXISTS;
	case ENODATA:
		return action == AUTH_ENABLE        ? ETCD_NO_ROOT_ROLE
		       : action == AUTH_USER_REVOKE ? ETCD_ROLE_NOT_GRANTED
						    : ETCD_PERMISSION_NOT_GRANTED;
	case EINVAL:
		return ETCD_INVALID_AUTH_CHANGE;
	case ENOSPC:
		return ETCD_AUTH_FULL;
	default:
		return etcd_error_from_errno(error);
	}
}

static void change_answer(struct etcd_call *call, const struct command_result *result)
{
	const struct etcd_auth *a = call->state;
	Etcd__ResponseHeader header = etcd_header(call->service, result->revision);
	Etcd__HeaderResponse response = ETCD__HEADER_RESPONSE__INIT;

	response.header = &header;
	if (result->error)
		etcd_call_finish(call, change_error(a->change.action, result->error));
	else
		etcd_call_send(call, &response.base);
}

static void change_submit(struct etcd_call *call)
{
	struct etcd_auth *a = call->state;
	struct writer bytes = {0};

	struct command c = etcd_command(call, COMMAND_AUTH);
	auth_change_encode(&bytes, &a->change);
	c.key = call->service->root;
	c.value = writer_span(&bytes, 0, bytes.size);
	etcd_call_submit(call, &c, change_answer);
	writer_wipe(&bytes);
}

/* Checks the sizes of a change, and stores it in the call. Returns false if it has finished the
 * call with an error. */
static bool change_check_and_save(struct etcd_call *call, struct auth_change change)
{
	if (change.action == AUTH_USER_ADD && change.user.size == 0)
		etcd_call_finish(call, ETCD_USER_EMPTY);
	else if (change.action == AUTH_ROLE_ADD && change.role.size == 0)
		etcd_call_finish(call, ETCD_ROLE_EMPTY);
	else if (change.user.size > AUTH_NAME_MAX || change.role.size > AUTH_NAME_MAX)
		etcd_call_finish(call, ETCD_NAME_TOO_LONG);
	else if (change.grant.key.size > AUTH_GRANT_KEY_MAX ||
		 change.grant.end.size > AUTH_GRANT_KEY_MAX)
		etcd_call_finish(call, ETCD_KEY_TOO_LONG);
	((struct etcd_auth *)call->state)->change = change;
	return !etcd_call_closed(call);
}

static void change_run(struct etcd_call *call, struct auth_change change)
{
	if (change_check_and_save(call, change))
		change_submit(call);
}

/* Submits a change once its new password has been hashed. */
static void change_hashed(struct etcd_call *call, const struct password_result *result)
{
	struct etcd_auth *a = call->state;

	memcpy(a->secret, result->hash, sizeof(a->secret));
	a->change.secret = span_of_string(a->secret);
	if (result->error)
		etcd_call_finish(call, etcd_error_from_errno(result->error));
	else
		change_submit(call);
}

/* Hashes a change's new password, then submits it. A client's own hash (`hashed`) is refused. */
static void change_hash_password(struct etcd_call *call, const char *password, const char *hashed)
{
	if (hashed[0])
		etcd_call_finish(call, ETCD_PASSWORD_HASHED);
	else if (!password[0])
		etcd_call_finish(call, ETCD_PASSWORD_EMPTY);
	else if (strlen(password) > PASSWORD_BYTES_MAX)
		etcd_call_finish(call, ETCD_PASSWORD_TOO_LONG);
	else
		await_password(call, (struct span){"", 0}, password, (struct span){0},
			       change_hashed);
}

/* Turns authentication on, with a new random key that signs the login tokens. */
void etcd_auth_enable(struct etcd_call *call)
{
	struct etcd_auth *a = call->state;

	secret_random(a->secret, AUTH_SECRET_BYTES);
	change_run(call,
		   (struct auth_change){AUTH_ENABLE, .secret = {a->secret, AUTH_SECRET_BYTES}});
}

void etcd_auth_disable(struct etcd_call *call)
{
	change_run(call, (struct auth_change){.action = AUTH_DISABLE});
}

void etcd_user_add(struct etcd_call *call)
{
	const Etcd__AuthUserAddRequest *r = (const void *)call->request;
	const struct auth_change change = {AUTH_USER_ADD, r->options && r->options->no_password,
					   .user = span_of_string(r->name)};

	if (change.no_password)
		change_run(call, change);
	else if (change_check_and_save(call, change))
		change_hash_password(call, r->password, r->hashedpassword);
}

void etcd_user_delete(struct etcd_call *call)
{
	const Etcd__AuthNameRequest *r = (const void *)call->request;

	change_run(call, (struct auth_change){AUTH_USER_DELETE, .user = span_of_string(r->name)});
}

void etcd_user_password(struct etcd_call *call)
{
	const Etcd__AuthUserRequest *r = (const void *)call->request;

	if (change_check_and_save(call, (struct auth_change){AUTH_USER_PASSWORD,
							     .user = span_of_string(r->name)}))
		change_hash_password(call, r->password, r->hashedpassword);
}

void etcd_user_grant(struct etcd_call *call)
{
	const Etcd__AuthUserGrantRoleRequest *r = (const void *)call->request;

	change_run(call, (struct auth_change){AUTH_USER_GRANT, .user = span_of_string(r->user),
					      .role = span_of_string(r->role)});
}

void etcd_user_revoke(struct etcd_call *call)
{
	const Etcd__AuthUserRevokeRoleRequest *r = (const void *)call->request;

	change_run(call, (struct auth_change){AUTH_USER_REVOKE, .user = span_of_string(r->name),
					      .role = span_of_string(r->role)});
}

void etcd_role_add(struct etcd_call *call)
{
	const Etcd__AuthNameRequest *r = (const void *)call->request;

	change_run(call, (struct auth_change){AUTH_ROLE_ADD, .role = span_of_string(r->name)});
}

void etcd_role_delete(struct etcd_call *call)
{
	const Etcd__AuthRoleRequest *r = (const void *)call->request;

	change_run(call, (struct auth_change){AUTH_ROLE_DELETE, .role = span_of_string(r->role)});
}

void etcd_role_grant(struct etcd_call *call)
{
	const Etcd__AuthRoleGrantPermissionRequest *r = (const void *)call->request;
	struct auth_change change = {AUTH_ROLE_GRANT, .role = span_of_string(r->name)};

	if (!r->perm || (unsigned)r->perm->permtype > AUTH_READ_WRITE) {
		etcd_call_finish(call, r->perm ? ETCD_MALFORMED : ETCD_PERMISSION_NOT_GIVEN);
		return;
	}
	change.grant = (struct auth_grant){(uint8_t)r->perm->permtype, etcd_span(r->perm->key),
					   etcd_span(r->perm->range_end)};
	change_run(call, change);
}

void etcd_role_revoke(struct etcd_call *call)
{
	const Etcd__AuthRoleRevokePermissionRequest *r = (const void *)call->request;

	change_run(call, (struct auth_change){AUTH_ROLE_REVOKE, .role = span_of_string(r->role),
					      .grant.key = etcd_span(r->key),
					      .grant.end = etcd_span(r->range_end)});
}
