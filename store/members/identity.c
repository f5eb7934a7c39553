/* identity.c: locks the data directory, and reads and writes the node's identity in DATA/node. The
 * incarnation is a random ID of the data directory. `first` lists the initial members, from
 * cluster=. Notes record which incarnation first used each of their names. `unused` means that no
 * log exists yet. `forced` has the log position of each `member down --force`. An unnamed identity
 * comes from a restore, and has only a cluster id. */
#include "store/members/identity.h"

#include "base/random.h"
#include "store/datadir.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#define NODE_FILE_HEAD "tallyfs-node "
#define NODE_FILE_FORMAT 2

static const char *const voting_words[] = {
	[VOTING_UNRECORDED] = "", [VOTING_ALONE] = "only-voter", [VOTING_SHARED] = "shared"};

/* Hashes text with FNV-1a and a final mix. That suffices for cluster and member ids, which need
 * only be equal on all nodes, and differ for different names. */
static uint64_t hash_text(uint64_t hash, const char *text)
{
	for (; *text; text++)
		hash = (hash ^ (uint8_t)*text) * 0x100000001b3u;
	hash ^= hash >> 32;
	return hash ? hash : 1;
}

uint64_t members_initial_id(const char *name)
{
	return hash_text(0xcbf29ce484222325u, name);
}

static int compare_initial_members(const void *a, const void *b)
{
	const struct store_member *x = a, *y = b;
	return strcmp(x->name, y->name);
}

/* Hashes the list of initial members. That is the cluster id if they found a cluster together. */
static uint64_t origin_of(const struct identity *i)
{
	uint64_t id = 0x6c62272e07bb0142u;
	for (uint32_t m = 0; m < i->first_count; m++)
		id = hash_text(hash_text(hash_text(hash_text(id, i->first[m].name), "="),
					 i->first[m].address),
			       "/");
	return id;
}

static int parse_note(struct identity *i, const char *line)
{
	struct join_note *n = &i->notes.of[i->notes.count];
	char mark[16] = "";
	if (i->notes.count == STORE_MEMBERS_MAX ||
	    sscanf(line, "noted %63s %" SCNx64 " %15s", n->name, &n->incarnation, mark) < 2)
		return -EBADMSG;
	n->founder = strcmp(mark, "founder") == 0;
	i->notes.count++;
	return 0;
}

static bool parse_id(struct identity *i, const char *line)
{
	char word[16] = "";
	int size = 0;
	if (sscanf(line, "id %" SCNx64 " %15s%n", &i->id, word, &size) < 1)
		return false;
	i->forced.unheard = strstr(line, " unheard") != NULL;
	for (struct force_marks *f = &i->forced; f->count < FORCE_MARKS_MAX; f->count++) {
		struct log_position *mark = &f->at[f->count];
		line += size;
		if (sscanf(line, "%" SCNu64 " %" SCNu64 "%n", &mark->term, &mark->index, &size) < 2)
			break;
	}
	for (enum identity_voting q = VOTING_UNRECORDED; q <= VOTING_SHARED; q++)
		if (strcmp(word, voting_words[q]) == 0)
			i->voting = q;
	return true;
}

/* Parses one line of DATA/node into `i`. Returns -EBADMSG for an unknown line. */
static int parse_line(struct identity *i, const char *line)
{
	struct store_member *m = &i->first[i->first_count];
	struct store_member *r = &i->renumbered[i->renumbered_count];
	struct identity_peer *p = &i->peers[i->peers_count];
	if (sscanf(line, "cluster %" SCNx64, &i->cluster_id) == 1 || parse_id(i, line) ||
	    sscanf(line, "admitted %" SCNu64, &i->admitted) == 1 ||
	    sscanf(line, "name %63s", i->name) == 1 ||
	    sscanf(line, "incarnation %" SCNx64, &i->incarnation) == 1)
		return 0;
	if (sscanf(line, "address %127s", i->address) == 1) {
		i->moved = true;
		return 0;
	}
	if (i->renumbered_count < STORE_MEMBERS_MAX &&
	    sscanf(line, "renumbered %63s %127s", r->name, r->address) == 2) {
		i->renumbered_count++;
		return 0;
	}
	if (strcmp(line, "unused\n") == 0) {
		i->unused = true;
		return 0;
	}
	if (i->first_count < STORE_MEMBERS_MAX &&
	    sscanf(line, "member %63s %127s", m->name, m->address) >= 1) {
		i->first_count++;
		return 0;
	}
	if (i->peers_count < STORE_MEMBERS_MAX &&
	    sscanf(line, "peer %" SCNx64 " %63s %127s", &p->id, p->who.name, p->who.address) == 3) {
		i->peers_count++;
		return p->id != 0 ? 0 : -EBADMSG;
	}
	if (i->former_count < STORE_MEMBERS_MAX &&
	    sscanf(line, "former %" SCNx64 " %63s", &i->former_cluster_id,
		   i->former[i->former_count]) == 2) {
		i->former_count++;
		return 0;
	}
	return parse_note(i, line);
}

static bool is_unnamed(const struct identity *i)
{
	return i->name[0] == '\0' && i->first_count == 0 && i->cluster_id != 0;
}

static bool file_is_whole(const struct identity *i)
{
	return is_unnamed(i) ||
	       (i->name[0] != '\0' && i->first_count > 0 && (i->id == 0) == (i->cluster_id == 0) &&
		(i->id != 0 || i->incarnation != 0));
}

/* Fills in the fields that format 1 of DATA/node lacks. A node with that format is always an
 * initial member of its cluster. */
static void complete_format_1(struct identity *i)
{
	i->id = members_initial_id(i->name);
	i->incarnation = i->id;
	i->notes.lost = true;
}

/* Parses DATA/node. Format 1 is converted, unless it is from a restore and has no name yet. */
static int read_node_file(const char *path, struct identity *i, struct error *why)
{
	char line[512];
	int rc = 0, format = 0;
	FILE *f = fopen(path, "re");
	if (!f)
		return -errno;
	if (!fgets(line, sizeof(line), f) || sscanf(line, NODE_FILE_HEAD "%d", &format) != 1 ||
	    format < 1 || format > NODE_FILE_FORMAT)
		rc = -EBADMSG;
	while (rc == 0 && fgets(line, sizeof(line), f))
		rc = parse_line(i, line);
	fclose(f);
	if (rc == 0 && format == 1 && !is_unnamed(i))
		complete_format_1(i);
	if (rc == 0 && !file_is_whole(i))
		rc = -EBADMSG;
	if (rc < 0)
		error_at_path(why, rc, path,
			      "is damaged or from another version; restore the original file");
	return rc;
}

static void print_id(struct writer *w, const struct identity *i)
{
	const char *word = voting_words[i->voting];
	char marks[FORCE_MARKS_MAX * sizeof(" 18446744073709551615 18446744073709551615")] = "";
	for (uint32_t k = 0; k < i->forced.count; k++)
		snprintf(marks + strlen(marks), sizeof(marks) - strlen(marks),
			 " %" PRIu64 " %" PRIu64, i->forced.at[k].term, i->forced.at[k].index);
	writer_line(w, "id %016" PRIx64 "%s%s%s%s", i->id, word[0] ? " " : "", word, marks,
		    i->forced.count > 0 && i->forced.unheard ? " unheard" : "");
}

static void print_node_file(struct writer *w, const struct identity *i)
{
	writer_line(w, NODE_FILE_HEAD "%d", NODE_FILE_FORMAT);
	if (i->cluster_id != 0)
		writer_line(w, "cluster %016" PRIx64, i->cluster_id);
	if (i->id != 0)
		print_id(w, i);
	if (i->name[0])
		writer_line(w, "name %s\nincarnation %016" PRIx64 "%s", i->name, i->incarnation,
			    i->unused ? "\nunused" : "");
	for (uint32_t m = 0; m < i->first_count; m++)
		writer_line(w, "member %s %s", i->first[m].name, i->first[m].address);
	if (i->moved)
		writer_line(w, "address %s", i->address);
	for (uint32_t m = 0; m < i->renumbered_count; m++)
		writer_line(w, "renumbered %s %s", i->renumbered[m].name, i->renumbered[m].address);
	if (i->admitted)
		writer_line(w, "admitted %" PRIu64, i->admitted);
	for (uint32_t p = 0; p < i->peers_count; p++)
		writer_line(w, "peer %016" PRIx64 " %s %s", i->peers[p].id, i->peers[p].who.name,
			    i->peers[p].who.address);
	for (uint32_t f = 0; f < i->former_count; f++)
		writer_line(w, "former %016" PRIx64 " %s", i->former_cluster_id, i->former[f]);
	for (uint32_t n = 0; n < i->notes.count; n++)
		writer_line(w, "noted %s %016" PRIx64 "%s", i->notes.of[n].name,
			    i->notes.of[n].incarnation, i->notes.of[n].founder ? " founder" : "");
}

int identity_persist(const struct identity *i, const char *data)
{
	struct writer w = {0};
	if (i->notes.lost)
		/* Format 1, or the node lost its data and waits to rejoin: keep the file. */
		return 0;
	print_node_file(&w, i);
	int rc = datadir_write_file(data, "node", span_of_writer(&w));
	writer_free(&w);
	return rc;
}

/* Sets the initial members from cluster=. Without that option, this node is the only member. */
static void set_first(struct identity *i, const struct store_config *config)
{
	i->first_count = config->members_count;
	memcpy(i->first, config->members, sizeof(i->first));
	if (i->first_count == 0) {
		i->first_count = 1;
		i->first[0] = (struct store_member){0};
		memcpy(i->first[0].name, i->name, sizeof(i->name));
	}
	qsort(i->first, i->first_count, sizeof(i->first[0]), compare_initial_members);
}

/* Creates the identity of a new node. A single node gets its cluster id and member id here.
 * Other nodes get them when the initial members have reached each other (bootstrap.h). */
static void describe_new(const struct store_config *config, struct identity *i)
{
	if (config->name)
		snprintf(i->name, sizeof(i->name), "%s", config->name);
	else if (gethostname(i->name, sizeof(i->name) - 1) < 0 || i->name[0] == '\0')
		snprintf(i->name, sizeof(i->name), "localhost");
	i->incarnation = random_nonzero();
	i->unused = true;
	set_first(i, config);
	if (i->first_count > 1)
		return;
	i->cluster_id = random_nonzero();
	i->id = members_initial_id(i->name);
}

int identity_write_unnamed(const char *data, uint64_t cluster_id)
{
	const struct identity i = {.cluster_id = cluster_id};
	return identity_persist(&i, data);
}

static bool datadir_contains(const char *data, const char *part)
{
	char path[DATADIR_PATH_BYTES];
	snprintf(path, sizeof(path), "%s/%s", data, part);
	return access(path, F_OK) == 0;
}

/* Completes the node's identity at the first start after `tallyctl snapshot restore`, which writes
 * only the cluster id. */
static int describe_restored(const struct store_config *config, struct identity *i,
			     struct error *why)
{
	uint64_t cluster_id = i->cluster_id;
	if (!datadir_contains(config->data, "store"))
		return error_at_path(
			why, -ENODATA, config->data,
			"was restored from a snapshot, but its store/ is gone: restore it again");
	describe_new(config, i);
	i->cluster_id = cluster_id;
	if (i->first_count == 1)
		return 0;
	return error_fail(why, -EINVAL,
			  "%s: was restored from a snapshot and starts as a one-node cluster: name "
			  "only this node in cluster=; the others join later",
			  config->data);
}

void identity_withdraw(const struct identity *i, const char *data)
{
	char path[DATADIR_PATH_BYTES];
	if (!i->fresh)
		return;
	datadir_remove(data, DATADIR_LOG);
	datadir_remove(data, DATADIR_STORE);
	snprintf(path, sizeof(path), "%s/node", data);
	unlink(path);
}

/* Sets i->address from the initial members or listen=, unless the node has moved. Returns false if
 * this node is not an initial member. */
static bool find_self(struct identity *i, const char *listen)
{
	for (uint32_t m = 0; m < i->first_count; m++) {
		if (strcmp(i->first[m].name, i->name) != 0)
			continue;
		if (i->moved)
			return true;
		/* A wildcard in listen= is no address that other nodes can connect to. */
		bool connectable = listen && strncmp(listen, "0.0.0.0:", 8) != 0 &&
				   strncmp(listen, "[::]:", 5) != 0 && listen[0] != '*';
		snprintf(i->address, sizeof(i->address), "%s",
			 i->first[m].address[0] || !connectable ? i->first[m].address : listen);
		return true;
	}
	return false;
}

/* Completes and validates the identity of a new (`fresh`), restored or existing node. `rc` is the
 * result of reading DATA/node, and *changed says whether to write it. The option `existing` forbids
 * creating a cluster. Until a node has its id, it follows changes of cluster=. */
static int complete_identity(const struct store_config *config, struct identity *i, int rc,
			     bool *changed, struct error *why)
{
	*changed = true;
	i->existing = config->existing;
	if (i->fresh && config->existing && config->members_count <= 1)
		return error_at_path(
			why, -ENODATA, config->data,
			"has lost its data: mount its disk, or run the line that `tallyctl token` "
			"prints on a member; to start with no files, remove the option `existing`");
	if (i->fresh) {
		describe_new(config, i);
		return 0;
	}
	if (rc == 0 && is_unnamed(i))
		return describe_restored(config, i, why);
	*changed = rc == 0 && i->id == 0 && config->members_count > 1;
	if (*changed)
		set_first(i, config);
	if (rc == 0 && config->name && strcmp(config->name, i->name) != 0)
		return error_fail(why, -EINVAL, "%s: belongs to node '%s', but name=%s was given",
				  config->data, i->name, config->name);
	return rc;
}

static int load_or_create_identity(const struct store_config *config, struct identity *i,
				   struct error *why)
{
	char path[DATADIR_PATH_BYTES];
	bool changed;
	snprintf(path, sizeof(path), "%s/node", config->data);
	int rc = read_node_file(path, i, why);
	if (rc == -ENOENT &&
	    (datadir_contains(config->data, "wal") || datadir_contains(config->data, "store")))
		return error_at_path(
			why, -EBADMSG, path,
			"is missing although DATA holds a log or a store; put it back, or "
			"give another DATA");
	/* If the identity file is missing, the check above has shown that there is no log or store
	 * either. So the cleanup after a failed first start (identity_withdraw) can't delete older
	 * data. */
	i->fresh = rc == -ENOENT;
	rc = complete_identity(config, i, rc, &changed, why);
	if (rc < 0)
		return rc;
	i->origin = origin_of(i);
	if (strlen(config->data) < sizeof(i->data))
		memcpy(i->data, config->data, strlen(config->data) + 1);
	if (!find_self(i, config->listen))
		return error_fail(why, -EINVAL,
				  "name=%s is not among the members in cluster=", i->name);
	rc = changed ? identity_persist(i, config->data) : 0;
	return rc < 0 ? error_at_path(why, rc, path, strerror(-rc)) : 0;
}

int identity_open(const struct store_config *config, struct identity *out, struct error *why)
{
	*out = (struct identity){.lock_fd = -1};
	int rc = datadir_lock(config->data, &out->lock_fd, why);
	if (rc == 0 && datadir_has(config->data, DATADIR_MIRROR)) {
		identity_close(out);
		return error_at_path(why, -EEXIST, config->data,
				     "holds the copy of a mirror; give mirror=, or another DATA");
	}
	if (rc == 0)
		rc = load_or_create_identity(config, out, why);
	if (rc < 0) {
		identity_withdraw(out, config->data);
		identity_close(out);
		out->fresh = false;
	}
	return rc;
}

int identity_read(const char *data, struct identity *out, struct error *why)
{
	char path[DATADIR_PATH_BYTES];
	snprintf(path, sizeof(path), "%s/node", data);
	if (access(path, F_OK) < 0)
		return error_at_path(why, -errno, data, "is not the data directory of a node");
	*out = (struct identity){.lock_fd = -1};
	int rc = datadir_lock(data, &out->lock_fd, why);
	if (rc == 0)
		rc = read_node_file(path, out, why);
	if (rc == 0)
		find_self(out, NULL);
	else
		identity_close(out);
	return rc;
}

uint64_t identity_read_cluster_id(const char *data)
{
	struct identity i = {.lock_fd = -1};
	char path[DATADIR_PATH_BYTES];

	snprintf(path, sizeof(path), "%s/node", data);
	return read_node_file(path, &i, NULL) == 0 ? i.cluster_id : 0;
}

void identity_read_address(const char *data, char address[STORE_ADDRESS_MAX])
{
	struct identity i = {.lock_fd = -1};
	char path[DATADIR_PATH_BYTES];

	snprintf(path, sizeof(path), "%s/node", data);
	if (read_node_file(path, &i, NULL) == 0 && find_self(&i, NULL))
		memcpy(address, i.address, sizeof(i.address));
}

bool identity_read_name(const char *data, char name[STORE_NAME_MAX])
{
	char path[DATADIR_PATH_BYTES];
	struct identity i = {.lock_fd = -1};
	snprintf(path, sizeof(path), "%s/node", data);
	if (read_node_file(path, &i, NULL) < 0 || !i.name[0])
		return false;
	memcpy(name, i.name, sizeof(i.name));
	return true;
}

/* Returns the address that the list of initial members has for this node, or an empty string. */
static const char *initial_address(const struct identity *i)
{
	for (uint32_t m = 0; m < i->first_count; m++)
		if (strcmp(i->first[m].name, i->name) == 0)
			return i->first[m].address;
	return "";
}

int identity_use(struct identity *i, const char *data)
{
	struct identity used = *i;
	used.unused = false;
	int rc = i->unused ? identity_persist(&used, data) : 0;
	if (rc == 0)
		i->unused = false;
	return rc;
}

/* Gives up the member id after the log and the store were lost, and with them the node's votes. The
 * leader must then admit it under a new incarnation. Only *i changes, not DATA/node. */
int identity_forget(struct identity *i, const struct store_config *config, struct error *why)
{
	struct identity now = *i;
	if (config->members_count > 1)
		set_first(&now, config);
	if (now.first_count == 1 && now.peers_count == 0)
		return error_fail(why, -ENODATA,
				  "%s: this node had data, but its log and store are missing: "
				  "mount or restore them; to start empty, remove %s/node",
				  config->data, config->data);
	now.id = now.cluster_id = 0;
	now.incarnation = random_nonzero();
	now.origin = origin_of(&now);
	now.notes = (struct join_notes){.lost = true};
	now.lost = true;
	/* An address that the operator has edited in cluster= wins over the recorded address. */
	now.moved &= strcmp(initial_address(&now), initial_address(i)) == 0;
	find_self(&now, config->listen);
	*i = now;
	return 0;
}

void identity_close(struct identity *i)
{
	if (i->lock_fd >= 0)
		close(i->lock_fd);
	i->lock_fd = -1;
}

bool identity_is_initial(const struct identity *i)
{
	return i->id == members_initial_id(i->name) && i->cluster_id == i->origin;
}
