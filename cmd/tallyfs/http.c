/* Serves /metrics, /livez and /readyz with libmicrohttpd. */
#include "cmd/tallyfs/http.h"

#include "base/host_port.h"

#include <errno.h>
#include <microhttpd.h>
#include <netdb.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

/* Writes the page for `url` into `body`, and returns the HTTP status code. */
static unsigned http_page(struct http *h, const char *method, const char *url, struct writer *body)
{
	char why[STORE_HEALTH_BYTES];

	if (strcmp(method, "GET") != 0 && strcmp(method, "HEAD") != 0) {
		writer_line(body, "use GET or HEAD");
		return MHD_HTTP_METHOD_NOT_ALLOWED;
	}
	if (strcmp(url, "/metrics") == 0) {
		fs_metrics(h->readiness->store, h->fs, h->clients, body);
		return MHD_HTTP_OK;
	}
	if (strcmp(url, "/livez") == 0) {
		writer_line(body, "ok");
		return MHD_HTTP_OK;
	}
	if (strcmp(url, "/readyz") == 0) {
		bool ready = readiness_check(h->readiness, why);
		writer_line(body, "%s", ready ? "ok" : why);
		return ready ? MHD_HTTP_OK : MHD_HTTP_SERVICE_UNAVAILABLE;
	}
	writer_line(body, "not found: try /metrics, /livez or /readyz");
	return MHD_HTTP_NOT_FOUND;
}

/*
 * Responds as soon as the request headers have arrived. libmicrohttpd then skips any request body,
 * and closes the connection.
 */
static enum MHD_Result http_answer(void *ctx, struct MHD_Connection *connection, const char *url,
				   const char *method, const char *version, const char *upload,
				   size_t *upload_size, void **request)
{
	(void)version, (void)upload, (void)upload_size, (void)request;
	struct writer body = {0};
	unsigned code = http_page(ctx, method, url, &body);
	struct MHD_Response *response =
		MHD_create_response_from_buffer(body.size, body.data, MHD_RESPMEM_MUST_COPY);

	writer_free(&body);
	if (!response)
		return MHD_NO;
	MHD_add_response_header(response, "Content-Type",
				strcmp(url, "/metrics") == 0
					? "text/plain; version=0.0.4; charset=utf-8"
					: "text/plain; charset=utf-8");
	MHD_add_response_header(response, "Allow", "GET, HEAD");
	enum MHD_Result result = MHD_queue_response(connection, code, response);
	MHD_destroy_response(response);
	return result;
}

/* Resolves HOST:PORT. Returns 0 or an error code of getaddrinfo(3). */
static int http_resolve(const char *address, struct addrinfo **out)
{
	const struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICSERV};
	char numeric[HOST_PORT_NUMERIC_BYTES], host[HOST_BYTES];
	uint16_t port;

	if (host_port_resolve_local(address, numeric) || !host_port_split(numeric, host, &port))
		return EAI_NONAME;
	return getaddrinfo(host, strrchr(numeric, ':') + 1, &hints, out);
}

/* Returns a listening socket, or a negative errno. */
static int http_listen(const struct addrinfo *a)
{
	int on = 1;

	int fd = socket(a->ai_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (fd < 0)
		return -errno;
	if (setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)) == 0 &&
	    bind(fd, a->ai_addr, a->ai_addrlen) == 0 && listen(fd, HTTP_CONNECTIONS_MAX) == 0)
		return fd;
	int error = -errno;
	close(fd);
	return error;
}

int http_start(struct http *h, const char *address, char *why, size_t why_size)
{
	/* Each connection has its own thread, so that a slow /readyz does not delay /livez. */
	const unsigned flags =
		MHD_USE_THREAD_PER_CONNECTION | MHD_USE_POLL_INTERNAL_THREAD | MHD_USE_ITC;
	struct addrinfo *found = NULL;
	int code = http_resolve(address, &found);

	if (code) {
		snprintf(why, why_size, "metrics=%s: %s; give an address of this machine", address,
			 gai_strerror(code));
		return -EHOSTUNREACH;
	}
	int fd = http_listen(found);
	freeaddrinfo(found);
	if (fd < 0) {
		snprintf(why, why_size,
			 "metrics=%s: %s; give a free port on an address of this machine", address,
			 strerror(-fd));
		return fd;
	}
	h->server = MHD_start_daemon(flags, 0, NULL, NULL, http_answer, h, MHD_OPTION_LISTEN_SOCKET,
				     fd, MHD_OPTION_CONNECTION_LIMIT, HTTP_CONNECTIONS_MAX,
				     MHD_OPTION_PER_IP_CONNECTION_LIMIT, HTTP_HOST_CONNECTIONS_MAX,
				     MHD_OPTION_CONNECTION_TIMEOUT, HTTP_IDLE_S, MHD_OPTION_END);
	if (!h->server)
		snprintf(why, why_size, "metrics=%s: cannot start the HTTP server", address);
	return h->server ? 0 : -ENOMEM;
}

void http_stop(struct http *h)
{
	if (h->server)
		MHD_stop_daemon(h->server);
	h->server = NULL;
}
