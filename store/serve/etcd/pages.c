/* The pages /metrics, /livez and /readyz, and the table of methods for the port of metrics=. */
#include "store/serve/etcd/methods.h"

static void page_metrics(struct etcd_call *call)
{
	const struct pages *pages = call->service->pages;
	struct writer text = {0};

	pages->write_metrics(pages->ctx, &text);
	etcd_call_send_page(call, 200, "text/plain; version=0.0.4; charset=utf-8",
			    (struct span){text.data, text.size});
	writer_free(&text);
}

static void page_ok(struct etcd_call *call)
{
	etcd_call_send_line(call, 200, "ok");
}

static void page_answer_ready(struct etcd_call *call, const struct command_result *probe)
{
	char why[STORE_HEALTH_BYTES];

	if (readiness_judge(call->service->pages->readiness, probe->error, why))
		page_ok(call);
	else
		etcd_call_send_line(call, 503, why);
}

static void page_ready(struct etcd_call *call)
{
	readiness_probe(call->service->pages->readiness, etcd_call_await(call, page_answer_ready));
}

const struct etcd_method page_methods[] = {
	{.name = "metrics", .json_paths = {"/metrics"}, .request = page_metrics},
	{.name = "livez", .json_paths = {"/livez"}, .request = page_ok},
	{.name = "readyz", .json_paths = {"/readyz"}, .request = page_ready},
	{0},
};
