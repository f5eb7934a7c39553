/* Parses the addresses of nodes (endpoints), and turns them into nanomsg URLs. An address is either
 * HOST[:PORT], or a data directory, which stands for the unix socket `ctl` in it. */
#include "store/protocol/address.h"

#include "base/alloc.h"
#include "base/host_port.h"
#include "base/path_trust.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define UNIX_PATH_MAX 107u

/* Parses all `size` bytes of `text` as a decimal number from 1 to `max`. */
static bool address_number_parse(const char *text, size_t size, unsigned long max,
				 unsigned long *out)
{
	unsigned long n = 0;

	if (size == 0 || size > 5) /* The limit on digits rules out overflow. */
		return false;
	for (size_t i = 0; i < size; i++) {
		if (text[i] < '0' || text[i] > '9')
			return false;
		n = n * 10 + (unsigned long)(text[i] - '0');
	}
	*out = n;
	return n >= 1 && n <= max;
}

static int address_tcp_url(const char *host_port, unsigned failures, char *url)
{
	char numeric[HOST_PORT_NUMERIC_BYTES];

	int rc = host_port_resolve_next(host_port, failures, numeric);
	if (rc)
		return rc == -ENOENT ? -EHOSTUNREACH : rc;
	snprintf(url, ADDRESS_URL_MAX, "tcp://%s", numeric);
	return 0;
}

/* Writes the URL of DATA/ctl. A path too long for a socket goes through *dir_fd (else -1). */
int address_ipc_url(const char *data, char *url, int *dir_fd)
{
	if (strlen(data) + strlen("/ctl") <= UNIX_PATH_MAX) {
		*dir_fd = -1;
		snprintf(url, ADDRESS_URL_MAX, "ipc://%s/ctl", data);
		return 0;
	}
	int fd = open(data, O_PATH | O_DIRECTORY | O_CLOEXEC);
	if (fd < 0)
		return -errno;
	*dir_fd = fd;
	snprintf(url, ADDRESS_URL_MAX, "ipc:///proc/self/fd/%d/ctl", fd);
	return 0;
}

/* Returns true for a directory. A name without a slash must belong to root or the (sudo) caller.
 * Otherwise another user could make a directory named like a host, and get its requests. */
static bool is_directory(const char *path)
{
	struct stat st;

	if (lstat(path, &st) != 0)
		return false;
	bool own = geteuid() == 0 ? path_trust_user(st.st_uid)
				  : st.st_uid == 0 || st.st_uid == geteuid();
	return (own || strchr(path, '/')) && stat(path, &st) == 0 && S_ISDIR(st.st_mode);
}

bool address_is_local(const char *text)
{
	return strchr(text, '/') || is_directory(text);
}

/* Parses the suffix *WEIGHT of an endpoint address, and cuts it off. The default weight is 1. */
static int weight_strip(char *text, uint32_t *weight)
{
	char *star = strrchr(text, '*');
	unsigned long number;

	*weight = 1;
	if (!star || is_directory(text)) /* A directory's name may contain a star. */
		return 0;
	if (!address_number_parse(star + 1, strlen(star + 1), ADDRESS_WEIGHT_MAX, &number))
		return -EINVAL;
	*star = '\0';
	*weight = (uint32_t)number;
	return 0;
}

/* Replaces the HOST[:PORT] in a->text by HOST:PORT. */
static int complete_host_port(struct address *a)
{
	char full[HOST_BYTES + 8];

	if (host_port_parse_known(a->text, HOST_PORT_CLIENT, full, sizeof(full)))
		return -EINVAL;
	free(a->text);
	a->text = xstrdup(full);
	return 0;
}

int address_parse(const char *text, size_t size, struct address *out, struct error *why)
{
	struct address a = {.text = xstrndup(text, size), .dir_fd = -1};

	int rc = weight_strip(a.text, &a.weight);
	if (rc == 0) {
		a.local = address_is_local(a.text);
		if (!a.local)
			rc = complete_host_port(&a);
	}
	if (rc) {
		error_set(why,
			  "endpoint \"%.*s\" is neither HOST:PORT, HOST:PORT*WEIGHT nor a data "
			  "directory; write another user's directory as ./NAME",
			  (int)size, text);
		free(a.text);
		return rc;
	}
	*out = a;
	return 0;
}

void address_done(struct address *a)
{
	if (a->dir_fd >= 0)
		close(a->dir_fd);
	free(a->text);
	*a = (struct address){.dir_fd = -1};
}

/* Finds the errors that no retry can fix. A missing socket is none, as the node may be starting. */
int address_check_access(const struct address *a)
{
	char socket[4200];

	if (!a->local)
		return 0;
	snprintf(socket, sizeof(socket), "%s/ctl", a->text);
	if (access(socket, W_OK) != 0 && errno == EACCES)
		return -EACCES;
	return access(a->text, F_OK) != 0 && errno == ENOENT ? -ENOENT : 0;
}

int address_url(struct address *a, char *url)
{
	if (!a->local)
		return address_tcp_url(a->text, a->failures, url);
	if (a->dir_fd < 0)
		return address_ipc_url(a->text, url, &a->dir_fd);
	snprintf(url, ADDRESS_URL_MAX, "ipc:///proc/self/fd/%d/ctl", a->dir_fd);
	return 0;
}
