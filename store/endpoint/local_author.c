/* Verifies the user that a client of the unix socket names as the author of a write. nanomsg hides
 * the connection, so this file searches the process's descriptors for it, and asks SO_PEERCRED. */
#include "store/endpoint/local_author.h"

#include "base/login_uid.h"

#include <dirent.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>

/* Gets the peer's user if `fd` was accepted on the socket; getpeername excludes the listener. */
static bool local_author_of(const char *socket_path, int fd, struct author *out)
{
	struct sockaddr_un here = {0}, there;
	struct ucred peer;
	socklen_t here_size = sizeof(here), there_size = sizeof(there), peer_size = sizeof(peer);

	if (getsockname(fd, (struct sockaddr *)&here, &here_size) != 0 ||
	    here.sun_family != AF_UNIX ||
	    strncmp(here.sun_path, socket_path, sizeof(here.sun_path)) != 0 ||
	    getpeername(fd, (struct sockaddr *)&there, &there_size) != 0 ||
	    getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &peer_size) != 0)
		return false;
	*out = (struct author){.known = true,
			       .uid = peer.uid,
			       .login_uid = peer.uid == 0 ? login_uid_of(peer.pid) : 0};
	return true;
}

static bool local_author_matches(const struct author *client, const struct author *claim)
{
	return client->uid == claim->uid && client->login_uid == claim->login_uid;
}

/* Keeps *claim if a connected client has that user, trying *last_fd first. Otherwise the author
 * becomes the only client's user, or nobody if there are several. */
void local_author_check(const char *socket_path, int *last_fd, struct author *claim)
{
	struct author client = {0};
	unsigned clients_count = 0;

	if (claim->uid == AUTHOR_NOBODY) {
		*claim = (struct author){.known = true, .uid = AUTHOR_NOBODY};
		return;
	}
	bool verified = local_author_of(socket_path, *last_fd, &client) &&
			local_author_matches(&client, claim);
	DIR *descriptors = verified ? NULL : opendir("/proc/self/fd");
	for (struct dirent *e; descriptors && !verified && (e = readdir(descriptors));) {
		*last_fd = (int)strtol(e->d_name, NULL, 10);
		if (e->d_name[0] == '.' || !local_author_of(socket_path, *last_fd, &client))
			continue;
		clients_count++;
		verified = local_author_matches(&client, claim);
	}
	if (descriptors)
		closedir(descriptors);
	*claim = verified || clients_count == 1
			 ? client
			 : (struct author){.known = true, .uid = AUTHOR_NOBODY};
}
