/* Gives a member that has just joined its copies, the local files that are kept in sync with shared
 * ones. The cluster has a definition of each copy, with its options, and with lines for each member
 * that should follow it. The new member takes over the lines of a `model` (--like or --replace),
 * and then adopts each copy that lists it. A variant KEY##NODE is a file that replaces KEY on that
 * node only. */
#include "ext/setup/ctl/join_copies.h"

#include "base/alloc.h"
#include "base/random.h"
#include "base/shell_word.h"
#include "ext/adopt/copy/copies.h"
#include "ext/adopt/copy/source.h"
#include "ext/adopt/adopt.h"
#include "ext/adopt/adopt_definition.h"
#include "ext/adopt/adopt_recipes.h"
#include "ext/adopt/copy_service.h"
#include "cmd/tallyctl/tree/diff.h"
#include "cmd/tallyctl/tree/publish.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>

#define BACKUP_AGE_S (24 * 3600u)

/* --- variants --- */

/* Creates the file `e`, which the listing `none` lacks, with the content of the key `from`. */
static int create_variant(struct ctl *ctl, const struct listing *none, const struct tree_entry *e,
			  struct span from)
{
	struct listing wanted = {0};
	struct writer content = {0};
	const struct publish_update update = {.path = e->key,
					      .shared = none,
					      .wanted = &wanted,
					      .lease = random_nonzero(),
					      .read = publish_read_writer,
					      .ctx = &content};
	bool stale = false;

	tree_entry_encode(&wanted.bytes, e);
	int status = diff_download(ctl, from, 0, &content);
	if (status == CTL_DONE && content.size == e->size &&
	    (status = listing_index(&wanted)) == CTL_DONE)
		status = publish_if_unchanged(ctl, &update, &(struct published){0}, &stale);
	if (stale || (status == CTL_DONE && content.size != e->size))
		status = ctl_refuse("%.*s has just changed: run this command again", (int)from.size,
				    (const char *)from.data);
	listing_free(&wanted);
	writer_free(&content);
	return status;
}

/* Renames the variant `old` to `key`, unless a different file is there already. */
static int move_variant(struct ctl *ctl, const struct listing_item *old, struct span owner,
			const char *key)
{
	const struct rpc_request removal = {.type = REQUEST_DELETE, .key = old->entry.key};
	struct tree_entry e = old->entry;
	struct listing there = {0};
	struct client_call call = {.endpoint = CLIENT_ANY};

	e.key = span_of_string(key);
	e.file = 0;
	e.owner = owner;
	int status = listing_fetch_now(ctl, e.key, &there);
	if (status == CTL_DONE && there.count == 0)
		status = create_variant(ctl, &there, &e, old->entry.key);
	if (status == CTL_DONE && (there.count == 0 || listing_same_content(old, there.items)) &&
	    (status = ctl_call(ctl, &call, &removal)) == CTL_DONE)
		ctl_print_step(ctl, "The variant %s is now this machine's.", key);
	client_call_done(&call);
	listing_free(&there);
	return status;
}

/* For --like: only points out the model's variant, because the model still needs it. */
static int name_variant(struct ctl *ctl, const struct listing_item *old, struct span owner,
			const char *key)
{
	(void)owner;
	ctl_print_step(ctl,
		       "There is a variant %.*s. If this machine needs one too, save it as %s.",
		       (int)old->entry.key.size, (const char *)old->entry.key.data, key);
	return CTL_DONE;
}

/* For the variant of a removed member, which an unfinished --replace leaves behind. */
static int name_orphan(struct ctl *ctl, const struct listing_item *old, struct span owner,
		       const char *key)
{
	const struct span name = old->entry.key;
	const size_t model = (size_t)(strstr(key, COPY_VARIANT) - key) + strlen(COPY_VARIANT);
	char text[COPY_KEY_BYTES];

	(void)ctl, (void)owner;
	span_copy_string(text, name);
	ctl_message("warning: the variant %s belongs to a former member; if this machine "
		    "replaces it, run: tallyctl join --replace %s",
		    text, shell_word(text + model).text);
	return CTL_DONE;
}

/* One member that takes over the copies of another. */
struct inheritance {
	struct setup *setup;
	const struct overview *members;
	const char *model; /* The other member. */
	/* What to do with each of its variants. `key` is the variant's name for this member. */
	int (*on_variant)(struct ctl *ctl, const struct listing_item *old, struct span owner,
			  const char *key);
};

/* Calls h->on_variant if `item` is one of the model's variants. */
static int visit_if_variant(const struct inheritance *h, const struct listing_item *item,
			    struct span owner)
{
	char key[COPY_KEY_BYTES];

	snprintf(key, sizeof(key), "%.*s", (int)item->entry.key.size,
		 (const char *)item->entry.key.data);
	char *mark = strstr(key, COPY_VARIANT);
	if (!mark || strcmp(mark + strlen(COPY_VARIANT), h->model) != 0 ||
	    S_ISDIR(item->entry.mode))
		return CTL_DONE;
	snprintf(mark, sizeof(key) - (size_t)(mark - key), COPY_VARIANT "%s", h->members->node);
	return h->on_variant(&h->setup->ctl, item, owner, key);
}

/* Calls h->on_variant for each of the model's variants in the copy `o`. */
static int visit_variants(const struct inheritance *h, const struct copy_options *o)
{
	char key[COPY_KEY_BYTES];
	struct listing beside = {0};
	struct copy_source source = {0};

	if (!h->on_variant || o->problem[0])
		return CTL_DONE;
	int status = copy_source_fetch(&h->setup->ctl, o, 0, &source);
	for (size_t i = 0; i < source.listing.count && status == CTL_DONE; i++) {
		const struct listing_item *item = &source.listing.items[i];
		status = visit_if_variant(h, item, copy_source_owner(&source, item->entry.key));
	}
	/* The variant of a single file is next to it. */
	snprintf(key, sizeof(key), "%s" COPY_VARIANT "%s", o->name, h->model);
	if (status == CTL_DONE)
		status = listing_fetch_now(&h->setup->ctl, span_of_string(key), &beside);
	if (status == CTL_DONE && beside.count > 0)
		status = visit_if_variant(h, beside.items, beside.items[0].entry.owner);
	listing_free(&beside);
	copy_source_free(&source);
	return status;
}

/* --- the lines of the definitions --- */

static const struct overview_member *find_member(const struct overview *v, const char *name)
{
	for (const struct overview_member *m = v->members; m < v->members + v->count; m++)
		if (strcmp(m->who.name, name) == 0)
			return m;
	return NULL;
}

static bool is_witness(const struct setup *s)
{
	return !s->config.mountpoint[0];
}

static int update_definitions(struct inheritance *h,
			      int (*edit)(struct definitions *all, void *ctx))
{
	struct definitions all = {0};
	const int status = definitions_update(&h->setup->ctl, "join", &all, edit, h);

	h->setup->changed |= all.changed;
	definitions_free(&all);
	return status;
}

/* An edit for definitions_update: lists this member wherever the model is listed. */
static int list_like_model(struct definitions *all, void *ctx)
{
	const struct inheritance *h = ctx;
	const bool is_like = h->setup->given->like;
	bool known = find_member(h->members, h->model);
	int status = CTL_DONE;

	for (struct definition *d = all->items; d < all->items + all->count; d++) {
		known |= definition_lists(d, h->model);
		if (status != CTL_DONE || d->listed || !definition_lists(d, h->model))
			continue;
		status = visit_variants(h, &d->wanted);
		definition_list_like(d, all->member, h->model);
	}
	if (is_like && !known)
		return ctl_refuse("--like %s: no member or definition has that name; run this "
				  "command again with another",
				  h->model);
	return status;
}

int join_inherit_copies(struct setup *s, const struct overview *members)
{
	const char *like = s->given->like;
	struct inheritance h = {.setup = s,
				.members = members,
				.model = like || is_witness(s) ? like : s->given->replace,
				.on_variant = like ? name_variant : NULL};

	return h.model ? update_definitions(&h, list_like_model) : CTL_DONE;
}

/* An edit for definitions_update: removes the model's lines. Its variants move first, so that a
 * second run finds those that are left. */
static int unlist_model(struct definitions *all, void *ctx)
{
	const struct inheritance *h = ctx;
	int status = CTL_DONE;

	for (struct definition *d = all->items; d < all->items + all->count; d++) {
		if (status == CTL_DONE && d->listed && definition_lists(d, h->model))
			status = visit_variants(h, &d->wanted);
		definition_unlist(d, h->model);
	}
	return status;
}

/* Moves the variants of the member in --replace to this one, and removes that member's lines. */
int join_retire_replaced(struct setup *s)
{
	struct overview members;
	struct inheritance h = {.setup = s,
				.members = &members,
				.model = s->given->replace,
				.on_variant = is_witness(s) ? NULL : move_variant};

	if (!h.model)
		return CTL_DONE;
	if (!ctl_overview(&s->ctl, &members))
		return ctl_give_up("the node does not answer: run this command again");
	if (overview_last_backup(&members)->report.backup_s + BACKUP_AGE_S < (uint64_t)time(NULL))
		ctl_print_step(
			&s->ctl,
			"No member reports a backup in the last day. If %s made them, enable its "
			"timer again; see tallyctl help nightly-backups",
			h.model);
	/* A member that is up keeps its lines. That includes this one if it reuses the old name,
	 * unless it is a witness, which runs none of the old machine's services. */
	const struct overview_member *m = find_member(&members, h.model);
	if (m && (m == overview_self(&members) ? !is_witness(s) : overview_is_up(m)))
		return CTL_DONE;
	const int status = update_definitions(&h, unlist_model);
	if (status != CTL_DONE)
		ctl_message("this machine does not have the copies of %s yet; to finish, run: "
			    "tallyctl join --replace %s",
			    h.model, shell_word(h.model).text);
	return status;
}

/* --- adopting --- */

/* Starts the service of a copy that has been in sync, if a crash has kept `join` from that. After a
 * restore, it may have been stopped on purpose, to protect local files that are newer. */
static int start_if_stopped(struct setup *s, const struct copy *c)
{
	struct copy_source source;

	if (copy_service_is_reporting(&c->options))
		return CTL_DONE;
	int status = copy_source_fetch(&s->ctl, &c->options, 0, &source);
	if (status == CTL_DONE && source.origin == c->origin)
		status = copy_service_start(&s->ctl, &c->options);
	else if (status == CTL_DONE)
		ctl_message("a copy is from before the restore, and is not running; once you have "
			    "saved any newer files, run: tallyctl adopt %s",
			    shell_word(c->options.paths[0]).text);
	s->changed |= copy_service_is_reporting(&c->options);
	copy_source_free(&source);
	return status;
}

/* Returns true if the copy `name` must be adopted. Otherwise starts it, and may set *status. */
static bool needs_adopting(struct setup *s, const struct copy_list *local, const char *name,
			   int *status)
{
	const struct copy_options *o = local->items;
	struct copy c;

	while (o < local->items + local->count && !(o->name && strcmp(o->name, name) == 0))
		o++;
	if (o == local->items + local->count)
		return true;
	const bool usable = copy_read(o->id, &c) && !c.options.problem[0];
	/* Until its first good pass, a copy has no origin, and may still have a package's files. */
	const bool needs = usable && !c.origin;
	if (usable && !needs && start_if_stopped(s, &c) != CTL_DONE)
		*status = CTL_REFUSED;
	copy_close(&c);
	return needs;
}

/* Shows all options that are not the default. This machine's own recipes are only named. */
static void show_copy(const struct copy_options *o)
{
	struct copy_options stock, plain = {.node = ""};

	adopt_stock_options(o, &stock);
	copy_options_check(&plain);
	const unsigned known = adopt_stock_commands(o, &stock);
	ctl_note("this member should follow the copy %s:", o->name);
	adopt_show_options(" ", o, copy_options_differ(o, &plain) & ~known & ~OPTION_NAME);
	if (known)
		fprintf(stderr, "  %s: as in this machine's recipe\n",
			copy_options_names(known).text);
	adopt_warn_of_recipe(o, &stock);
	copy_options_free(&stock);
}

/* Warns of variants whose members the definition still lists, although they have been removed. */
static void warn_of_orphans(struct setup *s, const struct definition *d)
{
	char name[STORE_NAME_MAX];
	struct overview members;
	const struct inheritance h = {s, &members, name, name_orphan};

	if (!ctl_overview(&s->ctl, &members))
		return;
	for (size_t at = 0; definition_next_member(d, &at, name);)
		if (!find_member(&members, name))
			visit_variants(&h, &d->wanted);
}

/* Adopts each copy in `todo`, and sets its item to NULL if that works. One copy's test may need the
 * files of another, so those that have failed are tried again after any success. */
static int adopt_all(struct setup *s, const struct definition **todo, size_t count)
{
	int status = CTL_DONE;

	for (bool again = true; again && !ctl_interrupted();) {
		again = false;
		status = CTL_DONE;
		for (size_t i = 0; i < count && !ctl_interrupted(); i++) {
			if (!todo[i])
				continue;
			const int result = adopt_as_shown(&s->ctl, &todo[i]->wanted);
			if (result != CTL_DONE) {
				status = result;
				continue;
			}
			ctl_print_step(&s->ctl, "The copy %s is in sync.", todo[i]->wanted.name);
			again |= status != CTL_DONE;
			todo[i] = NULL;
		}
		if (again)
			ctl_message(
				"trying the failed copies again, now that others are installed");
	}
	s->changed = true;
	return ctl_interrupted() ? ctl_refuse("interrupted: run this command again") : status;
}

/* Tells a member that follows nothing whose copies it could take. */
static void advise_like(struct setup *s, const struct definitions *all)
{
	char name[STORE_NAME_MAX];
	json_t *seen = json_object();
	struct writer names = {0};

	for (const struct definition *d = all->items; d < all->items + all->count; d++)
		for (size_t at = 0; definition_next_member(d, &at, name);) {
			if (json_object_get(seen, name))
				continue;
			json_object_set_new_nocheck(seen, name, json_true());
			writer_raw(&names, ", ", names.size > 0 ? 2 : 0);
			writer_raw(&names, name, strlen(name));
		}
	if (json_object_get(seen, all->member))
		ctl_print_step(&s->ctl, "To adopt the copies of %s again, run: tallyctl join",
			       all->member);
	else if (names.size > 0)
		ctl_print_step(
			&s->ctl,
			"To adopt the same copies as another machine (%.*s), run: tallyctl join "
			"--like NAME",
			(int)names.size, (const char *)names.data);
	json_decref(seen);
	writer_free(&names);
}

void join_advise_copies(struct setup *s)
{
	struct definitions all = {0};

	if (definitions_fetch(&s->ctl, NULL, &all) == CTL_DONE)
		advise_like(s, &all);
	definitions_free(&all);
}

/* Lists the copies of this member in `list`. Returns true if any of them is still in `todo`. */
static bool report_copies(const struct definitions *all, const struct definition **todo,
			  json_t *list)
{
	bool lacks = false;

	for (size_t i = 0; i < all->count; i++) {
		lacks |= todo[i] != NULL;
		if (all->items[i].listed)
			json_array_append_new(
				list, json_pack("{s:o, s:b}", "name",
						ctl_json_string_or_null(all->items[i].wanted.name),
						"adopted", !todo[i]));
	}
	return lacks;
}

/* Shows the copies that this member lacks, asks once, and adopts them. `list` gets their JSON. */
int join_adopt_copies(struct setup *s, json_t *list)
{
	struct definitions all = {0};
	struct copy_list local;
	int status = definitions_fetch(&s->ctl, NULL, &all);
	const size_t count = status == CTL_DONE ? all.count : 0;
	const struct definition **todo = xcalloc(all.count + 1, sizeof(*todo));
	bool asks = false;

	copy_list_read(&local);
	for (size_t i = 0; i < count; i++) {
		const struct definition *d = &all.items[i];
		if (d->listed && d->wanted.problem[0])
			status = adopt_refuse_definition(d);
		else if (d->listed && needs_adopting(s, &local, d->wanted.name, &status))
			todo[i] = d;
		if (!todo[i])
			continue;
		show_copy(&d->wanted);
		warn_of_orphans(s, d);
		asks = true;
	}
	if (asks && adopt_agrees(&s->ctl, "Adopt these copies, move local files that differ aside, "
					  "and run the commands as root?")) {
		const int adopted = adopt_all(s, todo, count);
		status = status == CTL_DONE ? adopted : status;
	} else if (asks) {
		ctl_message(
			"nothing was adopted, because that needs a yes on a terminal, or --yes");
		/* A plain `join`, such as for a new option, has not asked for copies. */
		if (s->given->like || s->given->replace)
			status = CTL_REFUSED;
	}
	if (report_copies(&all, todo, list))
		ctl_message("the cluster is degraded until this member has these copies: run "
			    "`tallyctl join --yes`, or adopt or unadopt each path");
	else if (json_array_size(list) == 0 && local.count == 0 && s->config.mountpoint[0])
		advise_like(s, &all);
	free(todo);
	copy_list_free(&local);
	definitions_free(&all);
	return status;
}
