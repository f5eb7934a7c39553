/* Serves /metrics, /livez and /readyz with libmicrohttpd. */
#include "cmd/tallyfs/http.h"

#include "base/error.h"
#include "base/host_port.h"

#include <errno.h>
#include <microhttpd.h>
#include <netdb.h>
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

int http_start(struct http *h, const char *address, struct error *why)
{
	/* Each connection has its own thread, so that a slow /readyz does not delay /livez. */
	const unsigned flags =
		MHD_USE_THREAD_PER_CONNECTION | MHD_USE_POLL_INTERNAL_THREAD | MHD_USE_ITC;
	int fd = host_port_listen("metrics", address, HTTP_CONNECTIONS_MAX, why);

	if (fd < 0)
		return fd;
	h->server = MHD_start_daemon(flags, 0, NULL, NULL, http_answer, h, MHD_OPTION_LISTEN_SOCKET,
				     fd, MHD_OPTION_CONNECTION_LIMIT, HTTP_CONNECTIONS_MAX,
				     MHD_OPTION_PER_IP_CONNECTION_LIMIT, HTTP_HOST_CONNECTIONS_MAX,
				     MHD_OPTION_CONNECTION_TIMEOUT, HTTP_IDLE_S, MHD_OPTION_END);
	if (!h->server)
		error_set(why, "metrics=%s: cannot start the HTTP server", address);
	return h->server ? 0 : -ENOMEM;
}

void http_stop(struct http *h)
{
	if (h->server)
		MHD_stop_daemon(h->server);
	h->server = NULL;
}
