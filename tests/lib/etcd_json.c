/* etcd_json.c: implements the functions that etcd_json.h describes. */
#include "tests/lib/etcd_json.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <sched.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

static int socket_on(const struct cluster_node *node)
{
	int home = open("/proc/thread-self/ns/net", O_RDONLY | O_CLOEXEC);
	int host = open(node->netns, O_RDONLY | O_CLOEXEC);
	if (setns(host, CLONE_NEWNET) != 0)
		abort();
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	if (fd < 0 || setns(home, CLONE_NEWNET) != 0)
		abort();
	close(host);
	close(home);
	return fd;
}

FILE *etcd_json_post(const struct cluster_node *node, const char *method, const char *body)
{
	const struct sockaddr_in to = {.sin_family = AF_INET,
				       .sin_port = htons(2379),
				       .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	const struct timeval patience = {.tv_sec = 2};
	char request[1024];
	int size = snprintf(request, sizeof(request),
			    "POST /v3/%s HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n"
			    "Content-Length: %zu\r\n\r\n%s",
			    method, strlen(body), body);
	int fd = socket_on(node);
	setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof(patience));
	setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &patience, sizeof(patience));
	if (connect(fd, (const struct sockaddr *)&to, sizeof(to)) == 0 &&
	    send(fd, request, (size_t)size, MSG_NOSIGNAL) == size)
		return fdopen(fd, "r");
	close(fd);
	return NULL;
}

/* Each message is one line. No line of HTTP's headers or framing begins with a brace. */
json_t *etcd_json_next(FILE *connection)
{
	char *line = NULL;
	size_t room = 0;
	ssize_t size;
	while ((size = getline(&line, &room, connection)) > 0 && !ferror(connection) &&
	       line[0] != '{')
		continue;
	json_t *message = size > 0 && !ferror(connection) ? json_loads(line, 0, NULL) : NULL;
	free(line);
	return message;
}

uint64_t etcd_json_number(const json_t *object, const char *name)
{
	const char *text = json_string_value(json_object_get(object, name));
	return text ? strtoull(text, NULL, 10) : 0;
}
