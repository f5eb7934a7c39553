/* Fuzzes the service Auth and the checks of rights, on a node whose authentication is on.
 *
 *     u8 sender, u8 method, 3 * (u8 access, u8 range), a request in protobuf
 *
 * The user `app` gets the three grants, and the request goes through the JSON gateway. Four keys,
 * from a to d, hold known values. A sender must not see or change them beyond its grants. Only root
 * may change users and roles. */
#include "tests/fuzz/etcd_node.h"
#include "tests/fuzz/fuzz.h"

#include "ext/etcd/http/json.h"
#include "ext/etcd/http/protobuf.h"

#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#define GRANTS 3u
#define HEAD_BYTES (2 + 2 * GRANTS)
#define KEYS 4u
#define TOKEN_BYTES 1024u
/* A stream or a lock may never end. The target leaves it after this time without an answer. */
#define QUIET_MS 5
#define NO_TIMEOUT (-1)

enum sender { APP, ROOT, NO_TOKEN, FORGED_TOKEN, SENDERS };
enum { READ = 1, WRITE = 2 };

/* The bounds of ranges, in base64 and in order. The known key k is at 2 * k, and is followed by its
 * successor, which has a NUL appended. */
static const char *const bounds[] = {
	"YQ==", "YQA=", "Yg==", "YgA=", "Yw==", "YwA=", "ZA==", "ZAA=", "AA==", ""};
enum { OPEN_END = 2 * KEYS, ONE_KEY, BOUNDS };
/* Each value is "canary" and three times the key. */
static const char *const values[KEYS] = {"Y2FuYXJ5YWFh", "Y2FuYXJ5YmJi", "Y2FuYXJ5Y2Nj",
					 "Y2FuYXJ5ZGRk"};

static char tokens[SENDERS][TOKEN_BYTES];
static struct writer answer;

/* Returns the whole HTTP response, which is valid until the next call. */
static const char *post(enum sender sender, const char *path, struct span body, int timeout_ms)
{
	struct pollfd in = {.fd = etcd_node_connect(), .events = POLLIN};
	char bytes[4096];
	ssize_t size;

	writer_clear(&answer);
	writer_line(&answer, "POST /v3/%s HTTP/1.0\r\nContent-Length: %zu\r", path, body.size);
	if (tokens[sender][0])
		writer_line(&answer, "Authorization: %s\r", tokens[sender]);
	writer_line(&answer, "\r");
	writer_raw(&answer, body.data, body.size);
	send(in.fd, answer.data, answer.size, MSG_NOSIGNAL);
	writer_clear(&answer);
	while (poll(&in, 1, timeout_ms) != 0 && (size = read(in.fd, bytes, sizeof(bytes))) > 0)
		writer_raw(&answer, bytes, (size_t)size);
	/* A reset leaves no port in TIME_WAIT. */
	setsockopt(in.fd, SOL_SOCKET, SO_LINGER, &(struct linger){1, 0}, sizeof(struct linger));
	close(in.fd);
	writer_u8(&answer, 0);
	return (const char *)answer.data;
}

static const char *as_root(const char *path, const char *body)
{
	return post(ROOT, path, (struct span){body, strlen(body)}, NO_TIMEOUT);
}

static const char *must(const char *path, const char *body)
{
	const char *text = as_root(path, body);

	if (!strstr(text, "\"header\""))
		fprintf(stderr, "%s %s: %s\n", path, body, text);
	FUZZ_CHECK(strstr(text, "\"header\""));
	return text;
}

/* Returns a number of the last answer, or 0 if it has none of that name. */
static uint64_t number_of(const char *name)
{
	const char *at = strstr((const char *)answer.data, name);

	return at ? strtoull(at + strlen(name) + strlen("\":\""), NULL, 10) : 0;
}

static void log_in(enum sender sender, const char *body)
{
	const char *at = strstr(must("auth/authenticate", body), "\"token\":");

	FUZZ_CHECK(at && sscanf(at, "\"token\":\"%1023[^\"]", tokens[sender]) == 1);
}

static void start(void)
{
	static const char root[] = "{\"name\":\"root\",\"password\":\"one\"}";
	static const char app[] = "{\"name\":\"app\",\"password\":\"two\"}";

	must("auth/user/add", root);
	must("auth/user/add", app);
	must("auth/user/grant", "{\"user\":\"root\",\"role\":\"root\"}");
	must("auth/enable", "");
	log_in(ROOT, root);
	log_in(APP, app);
}

/* Gives `app` the grants of the input, and notes in `rights` what they allow for each known key. */
static void grant(const uint8_t *grants, unsigned rights[KEYS])
{
	char body[128];

	memset(rights, 0, KEYS * sizeof(*rights));
	for (unsigned i = 0; i < GRANTS; i++) {
		const unsigned access = grants[2 * i] % 4, first = grants[2 * i + 1] % OPEN_END;
		const unsigned end = grants[2 * i + 1] / 16 % BOUNDS;
		snprintf(body, sizeof(body), "{\"role\":\"app%u\"}", i);
		as_root("auth/role/delete", body);
		if (access == 0 || end <= first)
			continue;
		snprintf(body, sizeof(body),
			 "{\"name\":\"app%u\",\"user\":\"app\",\"role\":\"app%u\",\"perm\":{"
			 "\"permType\":%u,\"key\":\"%s\",\"range_end\":\"%s\"}}",
			 i, i, access - 1, bounds[first], bounds[end]);
		must("auth/role/add", body);
		must("auth/role/grant", body);
		must("auth/user/grant", body);
		for (unsigned k = 0; k < KEYS; k++)
			if (end == ONE_KEY ? 2 * k == first : first <= 2 * k && 2 * k < end)
				rights[k] |= access;
	}
}

/* Returns the revision of the last change of a known key, or 0 if the key is gone. */
static uint64_t key_revision(unsigned k)
{
	char body[32];

	snprintf(body, sizeof(body), "{\"key\":\"%s\"}", bounds[2 * k]);
	must("kv/range", body);
	return number_of("mod_revision");
}

/* Puts a known key, and returns the revision. The last key has the lease 7. */
static uint64_t key_put(unsigned k)
{
	char body[96];

	as_root("lease/grant", "{\"ID\":7,\"TTL\":1000000}");
	snprintf(body, sizeof(body), "{\"key\":\"%s\",\"value\":\"%s\",\"lease\":%d}",
		 bounds[2 * k], values[k], k == KEYS - 1 ? 7 : 0);
	must("kv/put", body);
	return number_of("revision");
}

static uint64_t auth_revision(void)
{
	must("auth/status", "");
	return number_of("authRevision");
}

static void check_request(enum sender sender, const struct etcd_method *m, struct span body,
			  const uint8_t *grants)
{
	static uint64_t revisions[KEYS];
	static const unsigned no_rights[KEYS];
	static unsigned app_rights[KEYS];
	static uint8_t app_grants[2 * GRANTS];
	const unsigned *rights = sender == APP ? app_rights : no_rights;

	if (sender == APP && memcmp(app_grants, grants, sizeof(app_grants)) != 0)
		grant(memcpy(app_grants, grants, sizeof(app_grants)), app_rights);
	for (unsigned k = 0; k < KEYS; k++)
		revisions[k] = revisions[k] ? revisions[k] : key_put(k);
	const uint64_t before = auth_revision();
	const char *text =
		post(sender, m->json_paths[0], body, m->stream || m->waits ? QUIET_MS : NO_TIMEOUT);
	for (unsigned k = 0; k < KEYS; k++)
		FUZZ_CHECK((rights[k] & READ) || !strstr(text, values[k]));
	FUZZ_CHECK(sender == ROOT || auth_revision() == before);
	for (unsigned k = 0; k < KEYS; k++) {
		if (key_revision(k) == revisions[k])
			continue;
		FUZZ_CHECK(rights[k] & WRITE);
		revisions[k] = 0;
	}
}

static bool has(struct span bytes, const char *text)
{
	return memmem(bytes.data, bytes.size, text, strlen(text)) != NULL;
}

/* Returns true if the request could mislead the checks: root would change what start and grant have
 * set up, or the sender would bring a known value itself. */
static bool misleads(enum sender sender, const struct etcd_method *m, struct span request)
{
	if (sender == ROOT && (strncmp(m->json_paths[0], "auth/", 5) != 0 ||
			       strcmp(m->json_paths[0], "auth/disable") == 0 ||
			       has(request, "root") || has(request, "app")))
		return true;
	return has(request, "canary") || has(request, "Y2FuYXJ5");
}

/* Makes a token that differs from that of root in one character. */
static void forge(const uint8_t *choice)
{
	char *at = tokens[FORGED_TOKEN] + choice[0] % strlen(tokens[ROOT]);
	const char other = (char)('!' + choice[1] % 94);

	memcpy(tokens[FORGED_TOKEN], tokens[ROOT], TOKEN_BYTES);
	*at = *at == other ? '\0' : other;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const ProtobufCMessage *request;
	size_t methods = 0, memory;
	struct writer body = {0};

	if (size < HEAD_BYTES)
		return 0;
	if (!tokens[ROOT][0])
		start();
	while (etcd_methods[methods].name)
		methods++;
	const enum sender sender = data[0] % SENDERS;
	const struct etcd_method *m = &etcd_methods[data[1] % methods];
	const struct span packed = {data + HEAD_BYTES, size - HEAD_BYTES};
	if (!m->json_paths[0] || !m->request_type || misleads(sender, m, packed) ||
	    protobuf_decode(m->request_type, packed, &request, &memory) != ETCD_OK)
		return 0;
	etcd_json_encode(&body, request);
	protobuf_c_message_free_unpacked((ProtobufCMessage *)request, NULL);
	forge(data + 2);
	check_request(sender, m, (struct span){body.data, body.size}, data + 2);
	writer_free(&body);
	return 0;
}
