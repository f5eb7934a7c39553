/* The methods of etcd's API that describe the cluster and this node: members, status, alarms and
 * health. A "serializable" health check looks only at this node, and needs no quorum. */
#include "ext/etcd/api/cluster.h"

#include "base/host_port.h"
#include "base/loopback.h"
#include "store/health/report.h"
#include "ext/etcd/api/methods.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* The etcd version that this server reports, which is the one that tallyfs behaves like. Clients
 * choose URL paths and features by it. */
#define SERVER_VERSION "3.5.16"
#define CLUSTER_VERSION "3.5.0"

#define URL_BYTES (HOST_BYTES + 32)

/* Writes the URL at which the client can reach a member. Returns false if there is none. */
static bool client_url(struct etcd_call *call, const struct overview_member *m, bool self,
		       char url[URL_BYTES])
{
	const char *reported = m->report.etcd_url, *separator = strstr(reported, "://");
	char host[HOST_BYTES];
	uint16_t port, member_port;

	if (!separator || !host_port_split(separator + 3, host, &port))
		return false;
	/* Another member's loopback URL is not reported, because it would lead the client to its
	 * own machine. */
	if (!self && is_loopback(separator + 3) && !is_loopback(m->who.address))
		return false;
	if (host_is_wildcard(host)) { /* Replace 0.0.0.0 or :: by a usable address. */
		bool local = !m->who.address[0] || is_loopback(m->who.address);
		if (local ? !etcd_call_local_host(call, host, sizeof(host))
			  : !host_port_split(m->who.address, host, &member_port))
			return false;
	}
	snprintf(url, URL_BYTES, strchr(host, ':') ? "%.*s://[%s]:%u" : "%.*s://%s:%u",
		 (int)(separator - reported), reported, host, port);
	return true;
}

/* One entry of a MemberList response, with the memory that it points to. */
struct listed_member {
	Etcd__Member message;
	char *peer_urls[1];
	char *client_urls[1];
	char peer_url[URL_BYTES];
	char client_url[URL_BYTES];
};

static void describe_member(struct etcd_call *call, struct overview_member *m, bool self,
			    struct listed_member *out)
{
	etcd__member__init(&out->message);
	out->message.id = m->id;
	out->message.name = m->who.name;
	out->message.islearner = !m->voter;
	snprintf(out->peer_url, URL_BYTES, "tcp://%s", m->who.address);
	out->peer_urls[0] = out->peer_url;
	out->message.peerurls = out->peer_urls;
	out->message.n_peerurls = m->who.address[0] != '\0';
	out->client_urls[0] = out->client_url;
	out->message.clienturls = out->client_urls;
	out->message.n_clienturls = client_url(call, m, self, out->client_url);
}

static void send_members(struct etcd_call *call)
{
	Etcd__MemberListResponse response = ETCD__MEMBER_LIST_RESPONSE__INIT;
	Etcd__ResponseHeader header = etcd_current_header(call->service);
	struct listed_member members[STORE_MEMBERS_MAX + 1];
	Etcd__Member *list[STORE_MEMBERS_MAX + 1];
	struct auth_rights rights;

	if (!guard_require_user(call, &rights))
		return;
	struct overview *overview = store_overview(call->service->store);
	for (unsigned i = 0; i < overview->count; i++) {
		struct overview_member *m = &overview->members[i];
		describe_member(call, m, m == overview_self(overview), &members[i]);
		list[i] = &members[i].message;
	}
	response.header = &header;
	response.members = list;
	response.n_members = overview->count;
	etcd_call_send(call, &response.base);
	free(overview);
}

void etcd_member_list(struct etcd_call *call)
{
	if (((const Etcd__MemberListRequest *)call->request)->linearizable)
		etcd_call_barrier(call, send_members);
	else
		send_members(call);
}

void etcd_status(struct etcd_call *call)
{
	Etcd__StatusResponse response = ETCD__STATUS_RESPONSE__INIT;
	Etcd__ResponseHeader header = etcd_current_header(call->service);
	struct store_status status;

	store_status(call->service->store, &status);
	char *errors[] = {status.health};
	response.header = &header;
	response.version = SERVER_VERSION;
	response.dbsize = (int64_t)status.db_bytes;
	response.dbsizeinuse = (int64_t)status.used_bytes;
	response.leader = store_ids(call->service->store).leader;
	response.raftindex = status.commit_index;
	response.raftterm = status.term;
	response.raftappliedindex = status.applied_index;
	response.islearner = strcmp(status.role, "learner") == 0;
	response.errors = errors;
	response.n_errors = !health_is_ok(status.health_code);
	/* Only the part of the node's health text before the colon is sent. The rest can name a
	 * damaged file outside etcd_root=, which clients must not see. */
	status.health[strcspn(status.health, ":")] = '\0';
	etcd_call_send(call, &response.base);
}

/* Reports CORRUPT if this node has diverged, and NOSPACE if root (uid 0) could not add 1 byte. */
void etcd_alarm(struct etcd_call *call)
{
	const Etcd__AlarmRequest *request = (const Etcd__AlarmRequest *)call->request;
	Etcd__AlarmResponse response = ETCD__ALARM_RESPONSE__INIT;
	Etcd__AlarmMember alarm = ETCD__ALARM_MEMBER__INIT, *alarms[] = {&alarm};
	Etcd__ResponseHeader header = etcd_current_header(call->service);

	if (request->action != ETCD__ALARM_REQUEST__ALARM_ACTION__GET) {
		etcd_call_finish(call, ETCD_NO_ALARM_CHANGES);
		return;
	}
	if (store_readable(call->service->store) != 0)
		alarm.alarm = ETCD__ALARM_TYPE__CORRUPT;
	else if (store_writable(call->service->store) == -ENOSPC ||
		 store_admit(call->service->store, 1, 0) == -ENOSPC)
		alarm.alarm = ETCD__ALARM_TYPE__NOSPACE;
	alarm.memberid = header.member_id;
	response.header = &header;
	response.alarms = alarms;
	response.n_alarms = alarm.alarm != ETCD__ALARM_TYPE__NONE;
	etcd_call_send(call, &response.base);
}

void etcd_version(struct etcd_call *call)
{
	static const char text[] =
		"{\"etcdserver\":\"" SERVER_VERSION "\",\"etcdcluster\":\"" CLUSTER_VERSION "\"}";

	etcd_call_send_page(call, 200, JSON_TYPE, text);
}

static void health_send(struct etcd_call *call, enum etcd_error error)
{
	char text[160] = "{\"health\":\"true\"}";

	if (error)
		snprintf(text, sizeof(text), "{\"health\":\"false\",\"reason\":\"%s\"}",
			 etcd_error_info(error)->text);
	etcd_call_send_page(call, error ? 503 : 200, JSON_TYPE, text);
}

static void health_after_barrier(struct etcd_call *call, const struct command_result *result)
{
	bool corrupt = store_readable(call->service->store) != 0;

	health_send(call, corrupt ? ETCD_CORRUPT : etcd_error_from_errno(result->error));
}

void etcd_health(struct etcd_call *call)
{
	if (call->serializable)
		health_after_barrier(call, &(struct command_result){0});
	else if (store_cut_off(call->service->store))
		health_send(call, ETCD_NO_LEADER);
	else if (store_is_stalled(call->service->store))
		health_send(call, etcd_error_from_errno(-ETIMEDOUT));
	else
		store_barrier(call->service->store, etcd_call_await(call, health_after_barrier));
}

static void ready_answer(struct etcd_call *call)
{
	etcd_call_send_page(call, 200, PLAIN_TEXT_TYPE, "ok\n");
}

void etcd_ready_alone(struct etcd_call *call)
{
	if (store_readable(call->service->store) != 0)
		etcd_call_finish(call, ETCD_CORRUPT);
	else
		ready_answer(call);
}

/* Answers /readyz on the etcd= port. Unlike that of metrics=, which describes the mount, it needs a
 * quorum whatever the mount options say, because the reads of etcd's clients do. */
void etcd_ready(struct etcd_call *call)
{
	if (call->serializable)
		etcd_ready_alone(call);
	else if (store_cut_off(call->service->store))
		etcd_call_finish(call, ETCD_NO_LEADER);
	else
		etcd_call_barrier(call, ready_answer);
}

/* Answers Check and Watch (the stream). As in etcd, only the empty service name is known. */
void etcd_grpc_health(struct etcd_call *call)
{
	Etcd__HealthCheckResponse response = ETCD__HEALTH_CHECK_RESPONSE__INIT;
	bool known = ((const Etcd__HealthCheckRequest *)call->request)->service.len == 0;

	response.status = known ? ETCD__HEALTH_CHECK_RESPONSE__STATUS__SERVING
				: ETCD__HEALTH_CHECK_RESPONSE__STATUS__SERVICE_UNKNOWN;
	if (known || call->method->stream)
		etcd_call_send(call, &response.base);
	else
		etcd_call_finish(call, ETCD_UNKNOWN_SERVICE);
}
