/* passwd.h: lists the accounts in /etc/passwd and /etc/group. It never uses NSS, which can hang. */
#ifndef TALLY_STORE_OWNERS_PASSWD_H
#define TALLY_STORE_OWNERS_PASSWD_H

#include "store/owners/accounts.h"

/* The two files, indexed by ACCOUNT_USER and ACCOUNT_GROUP. */
extern const char *const passwd_paths[2];

/* Lists the accounts whose IDs are translated. The first line for a name or an ID counts, and a
 * missing file has no accounts. *whole is false if a file is unreadable, or is empty, as it is
 * while an editor rewrites it. */
struct accounts *passwd_read(const char *const paths[2], bool *whole);

#endif
