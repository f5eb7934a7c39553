/* Ranks the sections of the manual by where and how often they mention the user's words. */
#include "cmd/tallyctl/cli/search.h"

#include "base/alloc.h"
#include "cmd/tallyctl/cli/page.h"
#include "cmd/tallyctl/cli/paragraph.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

/* This many excerpts of this size usually fit on one screen. Further topics are only named. */
#define EXCERPTS_MAX 5
#define RESULTS_MAX 25
#define EXCERPT_BYTES 220
#define STEM_BYTES_MIN 4

/* A word in a heading says more about a topic than many passing mentions do. */
enum { SCORE_MENTION = 1, SCORE_ROW_NAME = 6, SCORE_HEADING = 30 };

struct result {
	const struct topic *topic;
	char *const *words;
	int score;
	int excerpt_rank;
	char excerpt[EXCERPT_BYTES + 16];
};

/* Returns the size of a word without its ending, so that "encryption" also finds "encrypted". */
static size_t stem_size(const char *word)
{
	static const char *const endings[] = {"ion", "ing", "ed", "s"};
	const size_t size = strlen(word);

	for (size_t i = 0; i < sizeof(endings) / sizeof(*endings); i++) {
		const size_t ending = strlen(endings[i]);
		if (size >= STEM_BYTES_MIN + ending &&
		    strcasecmp(word + size - ending, endings[i]) == 0)
			return size - ending;
	}
	return size;
}

/* Compares like strncasecmp, but "readonly" also matches "read-only", and "setup" "set up". A first
 * word of one letter does not count, or "ACL" would match "a cluster". */
static bool starts_with(const char *text, const char *word, size_t size)
{
	for (size_t i = 0; i < size; i++, text++) {
		text += i > 1 && (*text == '-' || *text == ' ') && word[i] != *text;
		if (tolower((unsigned char)*text) != tolower((unsigned char)word[i]))
			return false;
	}
	return true;
}

/* Finds a word that begins with the stem of `word`, in any case: "ports" finds "Port", but not
 * "import". Returns NULL if there is none. */
static const char *find_word(const char *text, const char *word)
{
	const size_t size = stem_size(word);

	for (const char *at = text; size > 0 && *at; at++)
		if ((at == text || !isalnum((unsigned char)at[-1])) && starts_with(at, word, size))
			return at;
	return NULL;
}

static bool mentions_all(char *const *words, const char *text, const char *heading)
{
	while (*words && (find_word(text, *words) || find_word(heading, *words)))
		words++;
	return !*words;
}

/* Sets r->excerpt to the sentence of `text` that contains `match`. A long sentence is trimmed at
 * word boundaries, so that the match stays visible. */
static void take_excerpt(struct result *r, const char *text, const char *match)
{
	const char *start = text + strspn(text, " *"), *end = strstr(match, ". ");

	for (const char *at = start; (at = strstr(at, ". ")) && at < match; at++)
		start = at + 2;
	const bool late = match - start > EXCERPT_BYTES * 2 / 3;
	if (late)
		start = match - EXCERPT_BYTES / 3 + strcspn(match - EXCERPT_BYTES / 3, " \n");
	int size = end ? (int)(end + 1 - start) : (int)strlen(start);
	const bool cut = size > EXCERPT_BYTES;
	if (cut)
		for (size = EXCERPT_BYTES; size > 0 && start[size] != ' ';)
			size--;
	snprintf(r->excerpt, sizeof(r->excerpt), "%s%.*s%s", late ? "..." : "", size, start,
		 cut ? " ..." : "");
}

/* Adds a heading, paragraph or table row to its topic's score, and keeps the best excerpt. */
static void score_block(const struct text_block *b, void *ctx)
{
	struct result *r = ctx;

	if (b->kind == BLOCK_HEADING) {
		r->score += mentions_all(r->words, b->text, "") ? SCORE_HEADING : 0;
		return;
	}
	if (!b->text[0] || !mentions_all(r->words, b->text, topic_title(r->topic)))
		return;
	const char *match = find_word(b->text, r->words[0]);
	const bool names_row = /* True if the match is in the first cell of a table row. */
		b->kind == BLOCK_ROW && match && (size_t)(match - b->text) < strcspn(b->text, "\n");
	/* The best excerpt is prose that has the word. */
	const int rank = 1 + (b->kind != BLOCK_CODE) + (match != NULL) + names_row;

	r->score += names_row ? SCORE_ROW_NAME : match ? SCORE_MENTION : 0;
	if (rank > r->excerpt_rank) {
		r->excerpt_rank = rank;
		take_excerpt(r, b->text, match ? match : b->text + strspn(b->text, " *"));
	}
}

static int compare_results(const void *left, const void *right)
{
	const struct result *a = left, *b = right;

	return a->score != b->score ? b->score - a->score : (int)(a->topic - b->topic);
}

/* Prints a topic's help command, title and excerpt. A table row's cells are joined with ";". */
static void print_result(struct result *r)
{
	struct paragraph p = {.to = stdout,
			      .column = printf("tallyctl help %s:", topic_name(r->topic)),
			      .indent = 4,
			      .begun = true};

	paragraph_add_words(&p, topic_title(r->topic));
	p.column = COLUMNS; /* The excerpt starts on a new line. */
	for (char *rest = r->excerpt, *cell; (cell = strsep(&rest, "\n"));) {
		char text[sizeof(r->excerpt) + 1];
		snprintf(text, sizeof(text), "%s%s", cell, rest ? ";" : "");
		paragraph_add_words(&p, text);
	}
	putchar('\n');
}

bool search_print(char *const *words, const struct topic *shown)
{
	const size_t excerpts = shown ? 0 : EXCERPTS_MAX;
	struct result *results = NULL;
	size_t count = 0;

	for (const struct topic *t = topics; t->path; t++) {
		struct result r = {.topic = t, .words = words};
		page_walk(t, score_block, &r);
		if (r.score == 0 || t == shown)
			continue;
		results = xreallocarray(results, count + 1, sizeof(*results));
		results[count++] = r;
	}
	if (count == 0)
		return false;
	qsort(results, count, sizeof(*results), compare_results);
	if (!shown && count == 1 && results[0].topic->level > 1)
		page_show(results[0].topic);
	else
		for (size_t i = 0; i < count && i < excerpts; i++)
			print_result(&results[i]);
	if (count > excerpts) {
		struct paragraph p = {.to = stdout,
				      .column = printf("\nMore topics:"),
				      .indent = 4,
				      .begun = true};
		for (size_t i = excerpts; i < count && i < RESULTS_MAX; i++)
			paragraph_add_words(&p, topic_name(results[i].topic));
		putchar('\n');
	}
	free(results);
	return true;
}
