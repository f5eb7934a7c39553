/* Suggests a word by its edit distance. Swapping two neighbouring letters counts as one edit. */
#include "cmd/lib/suggest.h"

#include <string.h>
#include <sys/param.h>

#define WORD_MAX 32

static unsigned edit_distance(const char *a, size_t a_size, const char *b, size_t b_size)
{
	/* d[i][j] is the distance between the first i letters of `a` and the first j of `b`. */
	unsigned d[WORD_MAX + 1][WORD_MAX + 1];

	for (size_t i = 0; i <= a_size; i++) {
		for (size_t j = 0; j <= b_size; j++) {
			if (i == 0 || j == 0) {
				d[i][j] = (unsigned)(i + j);
				continue;
			}
			d[i][j] = MIN(MIN(d[i - 1][j], d[i][j - 1]) + 1,
				      d[i - 1][j - 1] + (a[i - 1] != b[j - 1]));
			if (i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1])
				d[i][j] = MIN(d[i][j], d[i - 2][j - 2] + 1);
		}
	}
	return d[a_size][b_size];
}

void suggestion_consider(struct suggestion *s, const char *known)
{
	size_t typed_size = strlen(s->typed), known_size = strlen(known);
	unsigned distance_max = typed_size <= 4 ? 1 : 2;

	if (typed_size > WORD_MAX || known_size > WORD_MAX)
		return;
	unsigned distance = edit_distance(s->typed, typed_size, known, known_size);
	if (typed_size >= 3 && strncmp(s->typed, known, typed_size) == 0)
		distance = MIN(distance, distance_max); /* An abbreviation always qualifies. */
	if (distance <= distance_max && (!s->best || distance < s->distance)) {
		s->best = known;
		s->distance = distance;
	}
}
