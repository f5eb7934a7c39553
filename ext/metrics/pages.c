/* The pages /metrics, /livez and /readyz. They show no file and change nothing, so the port of
 * metrics= needs no authentication. */
#include "ext/metrics/pages.h"

#include "base/host_port.h"
#include "ext/etcd/api/service.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

static const struct pages *sources;

static void page_write_metric(struct writer *out, const char *name, const char *type,
			      const char *help, double value)
{
	writer_line(out, "# HELP process_%s %s\n# TYPE process_%s %s\nprocess_%s %.15g", name, help,
		    name, type, name, value);
}

/* Writes Prometheus's standard process metrics. The mount's @metrics file omits them, because
 * node_exporter has its own under these names, and would then fail to collect that file. */
static void page_write_process(struct writer *out, int64_t started_ns)
{
	const double page_bytes = (double)sysconf(_SC_PAGESIZE);
	uint64_t pages, resident;
	struct rlimit limit;
	struct timespec cpu;
	struct stat fds;

	clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &cpu);
	page_write_metric(out, "cpu_seconds_total", "counter", "User and system CPU time.",
			  (double)cpu.tv_sec + (double)cpu.tv_nsec / 1e9);
	page_write_metric(out, "start_time_seconds", "gauge", "When the process started.",
			  (double)started_ns / 1e9);
	if (getrlimit(RLIMIT_NOFILE, &limit) == 0)
		page_write_metric(out, "max_fds", "gauge", "The limit of file descriptors.",
				  (double)limit.rlim_cur);
	/* The size is the number of descriptors from Linux 6.2 on, and 0 before. */
	if (stat("/proc/self/fd", &fds) == 0 && fds.st_size > 0)
		page_write_metric(out, "open_fds", "gauge", "Open file descriptors.",
				  (double)fds.st_size);
	FILE *statm = fopen("/proc/self/statm", "re");
	if (!statm)
		return;
	if (fscanf(statm, "%" SCNu64 " %" SCNu64, &pages, &resident) == 2) {
		page_write_metric(out, "virtual_memory_bytes", "gauge", "Virtual memory size.",
				  (double)pages * page_bytes);
		page_write_metric(out, "resident_memory_bytes", "gauge", "Resident memory size.",
				  (double)resident * page_bytes);
	}
	fclose(statm);
}

static void page_metrics(struct etcd_call *call)
{
	struct writer text = {0};

	sources->write_metrics(sources->ctx, &text);
	page_write_process(&text, sources->started_ns);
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
	bool ready = readiness_evaluate(sources->readiness, probe->error, why);

	memcpy(why + strlen(why), "\n", 2);
	etcd_call_send_page(call, ready ? 200 : 503, PLAIN_TEXT_TYPE, why);
}

static void page_ready(struct etcd_call *call)
{
	readiness_probe(sources->readiness, etcd_call_await(call, page_answer_ready));
}

static const struct etcd_method page_methods[] = {
	{.name = "metrics", .json_paths = {"/metrics"}, .uncounted = true, .request = page_metrics},
	{.name = "livez",
	 .json_paths = {"/livez", "/livez/serializable_read"},
	 .uncounted = true,
	 .request = page_ok},
	{.name = "readyz", .json_paths = {"/readyz"}, .uncounted = true, .request = page_ready},
	{0},
};

const struct etcd_method *pages_open(const struct pages *from)
{
	sources = from;
	return page_methods;
}

int pages_serve(const char *address, const char *own, struct http_server **out, struct error *why)
{
	char whole[HOST_BYTES];
	const bool port_only =
		address[0] == ':' && host_port_join(own, address, whole, sizeof(whole)) == 0;
	const struct http_config port = {
		.address = port_only ? whole : address, .pages = page_methods, .pages_only = true};

	return http_server_start(sources->readiness->store, &port, out, why);
}
