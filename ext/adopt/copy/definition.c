/* Parses, merges and encodes the definition of one copy: the options of `tallyctl adopt` as the
 * cluster stores them. It has the `common` options, and then a "[member]" section for each member
 * that is listed as following the copy, with that member's `own` differences. A key is the name of
 * an option, and a set of keys is a mask of enum copy_option. Exclude patterns add up: a definition
 * never takes one away from a machine, because that could publish a secret. */
#include "ext/adopt/copy/definition.h"

#include "base/assertion.h"
#include "ext/adopt/copy/recipe.h"
#include "store/command/definitions.h"

#include <stdio.h>
#include <string.h>

static const char *text_of(const struct definition *d)
{
	return d->text.size > 0 ? (const char *)d->text.data : "";
}

const char *definition_id(const char *name, char out[COPY_ID_BYTES])
{
	char path[PATH_MAX + 1];

	snprintf(path, sizeof(path), "/%s", name);
	return copy_id_of_path(path, out);
}

/* Sets d->wanted to the common options, overridden by the member's own. */
static void compute_wanted(struct definition *d)
{
	d->wanted = (struct copy_options){.node = ""};
	copy_options_take(&d->wanted, &d->common, OPTIONS_DEFINED);
	copy_options_take(&d->wanted, &d->own, d->own_keys & ~OPTION_EXCLUDE);
	copy_options_add_excludes(&d->wanted, d->own.excludes);
	if (d->common.problem[0] || d->own.problem[0])
		copy_options_fail(&d->wanted, "%s",
				  d->common.problem[0] ? d->common.problem : d->own.problem);
	copy_options_complete(&d->wanted);
}

void definition_parse(struct definition *d, const char *member)
{
	struct span lines;

	copy_options_parse(definition_common_lines(text_of(d)), &d->common);
	d->listed = definition_member_lines(text_of(d), member, &lines);
	if (d->listed)
		d->own_keys = copy_options_parse(lines, &d->own);
	compute_wanted(d);
}

void definition_create(struct definition *d, const struct copy_options *common)
{
	definition_id(common->name, d->id);
	copy_options_clone(common, &d->common);
	compute_wanted(d);
}

void definition_free(struct definition *d)
{
	writer_free(&d->text);
	copy_options_free(&d->common);
	copy_options_free(&d->own);
}

/* --- merging --- */

/* Makes the values of `keys` in `o` the member's own. Of its patterns, only the additional ones
 * are stored, so that a common one can be removed later. */
static void set_own(struct definition *d, const struct copy_options *o, unsigned keys)
{
	size_t count = 0;

	copy_options_take(&d->own, o, OPTIONS_DEFINED);
	memset(d->own.excludes, 0, sizeof(d->own.excludes));
	for (const char *const *pattern = o->excludes; *pattern && keys & OPTION_EXCLUDE; pattern++)
		if (!copy_options_lists(d->common.excludes, *pattern))
			d->own.excludes[count++] = *pattern;
	d->own_keys = count > 0 ? keys : keys & ~OPTION_EXCLUDE;
	d->listed = true;
	compute_wanted(d);
}

/* Lists a member that has adopted the copy, with the options `o`, before it had a definition. */
void definition_enlist(struct definition *d, const struct copy_options *o)
{
	/* A new definition's --edits must not depend on which member is upgraded first. */
	if (d->text.size == 0)
		d->common.edits_text = "keep";
	set_own(d, o, copy_options_differ(o, &d->common) & (OPTION_PATH | OPTION_EDITS));
}

/* Adds the patterns of `o` to the common ones, except for those that were --local before. */
static void share_new_patterns(struct definition *d, const struct copy_options *o)
{
	for (const char *const *pattern = o->excludes; *pattern; pattern++)
		if (!copy_options_lists(d->own.excludes, *pattern))
			copy_options_add_excludes(&d->common, (const char *[]){*pattern, NULL});
}

/* Notes which built-in recipes the common commands come from, so that doctor can tell when a later
 * version has improved one. The commands themselves never change without `adopt`. */
static void note_recipes(struct copy_options *common)
{
	size_t count = 0;

	memset(common->recipes, 0, sizeof(common->recipes));
	for (const struct recipe *r = recipe_list(); r->name; r++)
		if (recipe_matches(r, common) &&
		    (recipe_is_in(r, common) || recipe_is_outdated_in(r, common)))
			common->recipes[count++] = r->name;
}

/* Makes this machine's options `o` agree with the definition: typed keys go into `d`, and the
 * others are taken from it. Returns 0, or the keys in which a first adopt contradicts `d`. */
unsigned definition_merge(struct definition *d, struct copy_options *o,
			  const struct definition_request *r)
{
	/* Without other options, --local and --all stand for this machine's whole options file. */
	const bool whole = r->scope != SCOPE_DEFAULT && !r->typed && !r->is_first;
	const unsigned given = (whole ? OPTIONS_DEFINED : r->typed) & ~OPTIONS_PLACE;

	copy_options_take(o, &d->wanted, ~(given | r->kept | OPTIONS_PLACE | OPTION_EXCLUDE));
	if (!whole || r->scope == SCOPE_LOCAL)
		copy_options_add_excludes(o, whole ? d->common.excludes : d->wanted.excludes);
	const unsigned changed = copy_options_differ(o, &d->wanted) & given;
	if (changed && r->is_first && r->scope == SCOPE_DEFAULT)
		return changed;

	/* Repeating a typed option that is this member's own already leaves it so. */
	const unsigned shared = r->scope == SCOPE_ALL     ? given
				: r->scope == SCOPE_LOCAL ? 0
							  : changed;
	const unsigned commands = copy_options_differ(o, &d->common) & shared & OPTIONS_COMMANDS;
	copy_options_take(&d->common, o, whole ? shared : shared & ~OPTION_EXCLUDE);
	if (shared & OPTION_EXCLUDE)
		share_new_patterns(d, o);
	if (r->typed & OPTION_EXCLUDE && r->scope == SCOPE_ALL)
		copy_options_add_excludes(&d->common, r->patterns);
	if (commands)
		note_recipes(&d->common);

	/* A --local value stays the member's own even while it happens to equal the common one. */
	const unsigned stay = (d->own_keys & ~shared) | (r->scope == SCOPE_LOCAL ? given : 0);
	set_own(d, o, copy_options_differ(o, &d->common) | (whole ? 0 : stay));
	return 0;
}

/* --- the text --- */

/* Replaces `old`, which is a part of d->text, by the bytes of `with`, and frees those. */
static void splice(struct definition *d, struct span old, struct writer *with)
{
	const char *text = text_of(d), *rest = (const char *)old.data + old.size;
	struct writer result = {0};

	writer_raw(&result, text, (size_t)((const char *)old.data - text));
	writer_raw(&result, with->data, with->size);
	writer_raw(&result, rest, strlen(rest) + 1);
	writer_free(&d->text);
	writer_free(with);
	d->text = result;
}

/* Returns the member's lines together with "[member]", or else the empty end of the text. */
static struct span section_of(const struct definition *d, const char *member)
{
	const size_t heading = strlen(member) + strlen("[]\n");
	struct span lines;

	if (!definition_member_lines(text_of(d), member, &lines))
		return (struct span){text_of(d) + strlen(text_of(d)), 0};
	return (struct span){(const char *)lines.data - heading, lines.size + heading};
}

void definition_encode(struct definition *d, const char *member)
{
	struct writer lines = {0};

	if (d->text.size == 0)
		note_recipes(&d->common);
	copy_options_encode(&d->common, OPTIONS_DEFINED | OPTION_RECIPE, &lines);
	splice(d, definition_common_lines(text_of(d)), &lines);
	writer_line(&lines, "[%s]", member);
	copy_options_encode_overrides(&d->own, d->own_keys, &lines);
	splice(d, section_of(d, member), &lines);
}

void definition_list_like(struct definition *d, const char *member, const char *model)
{
	struct writer section = {0};
	struct span lines;
	const bool listed = definition_member_lines(text_of(d), model, &lines);

	ASSERT(listed);
	writer_line(&section, "[%s]", member);
	writer_raw(&section, lines.data, lines.size);
	splice(d, section_of(d, member), &section);
}

void definition_unlist(struct definition *d, const char *member)
{
	splice(d, section_of(d, member), &(struct writer){0});
}

bool definition_lists(const struct definition *d, const char *member)
{
	return section_of(d, member).size > 0;
}

/* Copies the next listed name to `out`, or returns false. *at is an offset that starts at 0. */
bool definition_next_member(const struct definition *d, size_t *at, char out[STORE_NAME_MAX])
{
	const char *name = strstr(text_of(d) + *at, "\n[");

	if (!name)
		return false;
	name += strlen("\n[");
	snprintf(out, STORE_NAME_MAX, "%.*s", (int)strcspn(name, "\n") - 1,
		 name); /* Without "]". */
	*at = (size_t)(name - text_of(d));
	return true;
}
