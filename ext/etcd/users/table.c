/* table.c: holds one realm (the etcd users and roles) per root, which is a directory of keys. Other
 * threads cache their realm in a "view", and refresh it when the table's version changes. */
#include "ext/etcd/users/table.h"

#include "base/assertion.h"

#include <errno.h>
#include <string.h>

void auth_table_init(struct auth_table *t)
{
	*t = (struct auth_table){.version = 1};
	pthread_mutex_init(&t->mutex, NULL);
}

static void release_realms(struct auth_table *t)
{
	while (t->count > 0)
		auth_realm_release(t->realms[--t->count]);
}

void auth_table_done(struct auth_table *t)
{
	release_realms(t);
	pthread_mutex_destroy(&t->mutex);
}

/* Returns the index of a root's realm, or t->count. */
static uint32_t find_realm_index(const struct auth_table *t, struct span root)
{
	uint32_t i = 0;
	while (i < t->count && !span_equal(t->realms[i]->state.root, root))
		i++;
	return i;
}

/* Makes a change visible to the views. The caller holds the mutex. */
static void publish_table_change(struct auth_table *t)
{
	bool any = false;
	for (uint32_t i = 0; i < t->count; i++)
		any |= t->realms[i]->state.enabled;
	atomic_store(&t->any_enabled, any);
	atomic_fetch_add(&t->version, 1);
}

/* A callback of mvcc_each_meta that adds a realm for each stored "auth/" value. */
static int load_one(void *ctx, struct span name, struct span value)
{
	struct auth_table *loaded = ctx;
	const size_t prefix = strlen(AUTH_META_PREFIX);
	if (name.size < prefix || memcmp(name.data, AUTH_META_PREFIX, prefix) != 0)
		return 0;
	if (loaded->count == AUTH_REALMS_MAX)
		return -EBADMSG;
	int error = auth_realm_new(value, &loaded->realms[loaded->count]);
	loaded->count += error == 0;
	return error;
}

int auth_table_load(struct auth_table *t, struct mvcc *m)
{
	struct auth_table loaded = {0};
	int error = mvcc_each_meta(m, load_one, &loaded);
	if (error) {
		release_realms(&loaded);
		return error;
	}
	pthread_mutex_lock(&t->mutex);
	release_realms(t);
	memcpy(t->realms, loaded.realms, sizeof(t->realms));
	t->count = loaded.count;
	publish_table_change(t);
	pthread_mutex_unlock(&t->mutex);
	return 0;
}

bool auth_table_has_room(const struct auth_table *t, struct span root)
{
	return find_realm_index(t, root) < AUTH_REALMS_MAX;
}

void auth_table_store(struct auth_table *t, struct mvcc *m, struct span encoded)
{
	char name[AUTH_META_NAME_BYTES];
	struct auth_realm *realm;
	int error = auth_realm_new(encoded, &realm);
	ASSERT(error == 0);
	const uint32_t index = find_realm_index(t, realm->state.root);
	ASSERT(index < AUTH_REALMS_MAX);
	mvcc_put_meta(m, auth_meta_name(realm->state.root, name), encoded);
	pthread_mutex_lock(&t->mutex);
	if (index == t->count)
		t->count++;
	else
		auth_realm_release(t->realms[index]);
	t->realms[index] = realm;
	publish_table_change(t);
	pthread_mutex_unlock(&t->mutex);
}

/* Returns true if two roots are equal, or one is below the other. */
static bool auth_roots_overlap(struct span a, struct span b)
{
	if (a.size > b.size)
		return auth_roots_overlap(b, a);
	return a.size == 0 || (memcmp(a.data, b.data, a.size) == 0 &&
			       (a.size == b.size || ((const char *)b.data)[a.size] == '/'));
}

/* Caches the realm of `root`. The view is "closed" to all clients if an overlapping root has
 * authentication enabled, because they could otherwise bypass it. */
void auth_view_refresh(struct auth_view *v, struct auth_table *t, struct span root)
{
	if (v->version == atomic_load(&t->version))
		return;
	auth_view_done(v);
	pthread_mutex_lock(&t->mutex);
	v->version = atomic_load(&t->version);
	for (uint32_t i = 0; i < t->count; i++) {
		const struct auth_state *s = &t->realms[i]->state;
		if (!v->realm && span_equal(s->root, root)) {
			v->realm = auth_realm_hold(t->realms[i]);
			v->enabled = s->enabled;
		} else {
			v->closed |= s->enabled && auth_roots_overlap(s->root, root);
		}
	}
	pthread_mutex_unlock(&t->mutex);
}

void auth_view_done(struct auth_view *v)
{
	auth_realm_release(v->realm);
	*v = (struct auth_view){0};
}

void auth_table_enabled_roots(struct auth_table *t, struct writer *out)
{
	pthread_mutex_lock(&t->mutex);
	for (uint32_t i = 0; i < t->count; i++) {
		const struct auth_state *s = &t->realms[i]->state;
		if (s->enabled)
			writer_bytes(out, s->root.data, s->root.size);
	}
	pthread_mutex_unlock(&t->mutex);
}
