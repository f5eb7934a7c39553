/* builtin_nss.c: keeps a static glibc from loading the NSS modules that /etc/nsswitch.conf names.
 * Those modules were built for the host's glibc, and can crash a program that has another one.
 * Only the static programs are linked with this file. */
#include "base/assertion.h"

#include <nss.h>
#include <stddef.h>

/* glibc has "files" and "dns" built in. The list is complete, so that it covers future calls. */
__attribute__((constructor)) static void builtin_nss_select(void)
{
	static const char *const databases[] = {"aliases",    "ethers",    "group",    "gshadow",
						"initgroups", "netgroup",  "networks", "passwd",
						"protocols",  "publickey", "rpc",      "services",
						"shadow"};
	int failed = __nss_configure_lookup("hosts", "files dns");

	for (size_t i = 0; i < sizeof(databases) / sizeof(*databases); i++)
		failed |= __nss_configure_lookup(databases[i], "files");
	ASSERT(!failed);
}
