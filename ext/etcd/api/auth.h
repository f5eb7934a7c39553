/* auth.h: the methods of the service Auth. Private to ext/etcd/api/. */
#ifndef TALLY_EXT_ETCD_API_AUTH_H
#define TALLY_EXT_ETCD_API_AUTH_H

#include "ext/etcd/users/change.h"
#include "ext/etcd/login/passwords.h"
#include "ext/etcd/api/methods.h"

#include <string.h>

/* The state of a login, or of a call that changes users or roles. */
struct etcd_auth {
	struct etcd_call *call;
	struct password_job *job; /* The job that the call waits for, or NULL. */
	void (*then)(struct etcd_call *call, const struct password_result *result);
	struct auth_change change;
	char secret[AUTH_HASH_MAX + 1]; /* The bytes of change.secret, or the hash of a login. */
};

struct etcd_auths *etcd_auths_new(struct etcd_service *service);
/* Ends the thread of the passwords, which posts no task afterwards. */
void etcd_auths_stop(struct etcd_auths *all);
void etcd_auths_free(struct etcd_auths *all);
void etcd_auth_release(struct etcd_call *call);

void etcd_authenticate(struct etcd_call *call);
void etcd_auth_enable(struct etcd_call *call);
void etcd_auth_disable(struct etcd_call *call);
void etcd_user_add(struct etcd_call *call);
void etcd_user_delete(struct etcd_call *call);
void etcd_user_password(struct etcd_call *call);
void etcd_user_grant(struct etcd_call *call);
void etcd_user_revoke(struct etcd_call *call);
void etcd_role_add(struct etcd_call *call);
void etcd_role_delete(struct etcd_call *call);
void etcd_role_grant(struct etcd_call *call);
void etcd_role_revoke(struct etcd_call *call);

/* These methods only read (auth_read.c). */
void etcd_auth_status(struct etcd_call *call);
void etcd_user_get(struct etcd_call *call);
void etcd_user_list(struct etcd_call *call);
void etcd_role_get(struct etcd_call *call);
void etcd_role_list(struct etcd_call *call);

#endif
