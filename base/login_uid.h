/* login_uid.h: the uid of the person who logged in, which sudo and su do not change.
 *
 * The only source is /proc/PID/loginuid, which pam_loginuid sets. The result is 0 if the login uid
 * is unset or unknown. Any thread may call these functions. */
#ifndef TALLY_BASE_LOGIN_UID_H
#define TALLY_BASE_LOGIN_UID_H

#include <stdint.h>
#include <sys/types.h>

/* Returns the login uid of a thread in this process's PID namespace. The result is 0 if `thread` is
 * 0, or if /proc shows another PID namespace. Up to 128 descriptors stay open between calls. */
uint32_t login_uid_of(pid_t thread);
uint32_t login_uid_of_self(void);

#endif
