/* The pages /metrics, /livez and /readyz. They show no file and change nothing, so the port of
 * metrics= needs no authentication. */
#include "store/serve/http/internal.h"

static void page_metrics(struct etcd_call *call)
{
	const struct pages *pages = call_of(call)->server->pages;
	struct writer text = {0};

	pages->write_metrics(pages->ctx, &text);
	writer_u8(&text, 0);
	etcd_call_send_page(call, 200, "text/plain; version=0.0.4; charset=utf-8",
			    (char *)text.data);
	writer_free(&text);
}

static void page_ok(struct etcd_call *call)
{
	etcd_call_send_page(call, 200, PLAIN_TEXT_TYPE, "ok\n");
}

static void page_answer_ready(struct etcd_call *call, const struct command_result *probe)
{
	char why[STORE_HEALTH_BYTES + 1] = "ok";
	bool ready = readiness_judge(call_of(call)->server->pages->readiness, probe->error, why);

	memcpy(why + strlen(why), "\n", 2);
	etcd_call_send_page(call, ready ? 200 : 503, PLAIN_TEXT_TYPE, why);
}

static void page_ready(struct etcd_call *call)
{
	readiness_probe(call_of(call)->server->pages->readiness,
			etcd_call_await(call, page_answer_ready));
}

const struct etcd_method page_methods[] = {
	{.name = "metrics", .json_paths = {"/metrics"}, .uncounted = true, .request = page_metrics},
	{.name = "livez",
	 .json_paths = {"/livez", "/livez/serializable_read"},
	 .uncounted = true,
	 .request = page_ok},
	{.name = "readyz", .json_paths = {"/readyz"}, .uncounted = true, .request = page_ready},
	{0},
};
