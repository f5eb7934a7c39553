/* Compares lines as in section 4b of Myers, "An O(ND) Difference Algorithm and Its Variations". */
#include "cmd/lib/line_diff.h"

#include "base/alloc.h"
#include "base/hash_table.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#define CONTEXT_LINES 3
#define NO_LINE (-1)
/* Equal ends are skipped only around so few lines, because each is searched for in those ends. */
#define MIDDLE_LINES_MAX 8
/* After this many steps, the parts that are not compared yet count as changed. */
#define STEPS_MAX 100000000

/* A line that occurs in both texts. Equal lines have the same ID. */
struct symbol {
	int id;
	int line;
};

struct sequence {
	struct symbol *at;
	int count;
};

struct search {
	struct line_diff *diff;
	/* The furthest x on each diagonal k = x - y, counted from the start and from the end. */
	int *furthest[2];
	int64_t steps;
};

/* A hash table of the distinct lines of a text, with open addressing. Its hash has a secret key, so
 * the author of a file can't choose lines that collide. */
struct line_table {
	const struct diff_text *text;
	int *slots; /* Each holds the number of a line's first occurrence, or NO_LINE. */
	size_t mask;
};

/* Splits a text into lines, all of which count as changed. */
static struct diff_text text_split(struct span text)
{
	struct diff_text t = {0};
	size_t capacity = 0;

	for (size_t at = 0; at < text.size;) {
		const char *line = (const char *)text.data + at;
		const char *newline = memchr(line, '\n', text.size - at);
		const size_t size = newline ? (size_t)(newline + 1 - line) : text.size - at;
		ARRAY_RESERVE(t.lines, capacity, (size_t)t.count + 1);
		t.lines[t.count++] = (struct span){line, size};
		at += size;
	}
	t.changed = xcalloc((size_t)t.count + 1, sizeof(bool));
	for (int i = 0; i < t.count; i++)
		t.changed[i] = true;
	return t;
}

/* Returns an empty table, which the lines of `text` fill at most by half. */
static struct line_table line_table_new(const struct diff_text *text)
{
	size_t count = 2;

	while (count < 2 * (size_t)text->count)
		count *= 2;
	struct line_table t = {text, xreallocarray(NULL, count, sizeof(int)), count - 1};
	for (size_t i = 0; i < count; i++)
		t.slots[i] = NO_LINE;
	return t;
}

/* Returns the slot that holds an equal line, or else the empty slot for it. */
static int *line_table_slot(const struct line_table *t, struct span line)
{
	size_t i = hash_bytes(line) & t->mask;

	while (t->slots[i] != NO_LINE && !span_equal(t->text->lines[t->slots[i]], line))
		i = (i + 1) & t->mask;
	return &t->slots[i];
}

static struct sequence sequence_new(const struct diff_text *t)
{
	return (struct sequence){xreallocarray(NULL, (size_t)t->count + 1, sizeof(struct symbol)),
				 0};
}

/* Lists the lines that occur in both texts. All others are certainly changed. The ID of a line is
 * its first position in the old text, so that the search compares integers. */
static void common_lines(const struct line_diff *d, struct sequence *from, struct sequence *to)
{
	const struct line_table table = line_table_new(&d->from);
	bool *is_common = xcalloc((size_t)d->from.count + 1, sizeof(bool)); /* By ID. */

	*from = sequence_new(&d->from);
	*to = sequence_new(&d->to);
	for (int i = 0; i < d->from.count; i++) {
		int *slot = line_table_slot(&table, d->from.lines[i]);
		if (*slot == NO_LINE)
			*slot = i;
		from->at[i] = (struct symbol){*slot, i};
	}
	/* Most lines follow the same line as in the old text, and are found without a hash. */
	for (int i = 0, match = NO_LINE; i < d->to.count; i++) {
		match++;
		if (match == d->from.count || !span_equal(d->from.lines[match], d->to.lines[i]))
			match = *line_table_slot(&table, d->to.lines[i]);
		if (match == NO_LINE)
			continue;
		is_common[from->at[match].id] = true;
		to->at[to->count++] = (struct symbol){from->at[match].id, i};
	}
	for (int i = 0; i < d->from.count; i++)
		if (is_common[from->at[i].id])
			from->at[from->count++] = from->at[i];
	free(is_common);
	free(table.slots);
}

static int sequence_id(struct sequence s, int index, bool backward)
{
	return s.at[backward ? s.count - 1 - index : index].id;
}

/* Finds the midpoint (x in `a`, y in `b`) of a shortest edit script: Myers's "middle snake". Rounds
 * alternate between searching from the start and from the end, until the two paths overlap. own[k]
 * is the furthest x reached on diagonal k = x - y. Returns false after STEPS_MAX. */
static bool search_middle(struct search *s, struct sequence a, struct sequence b, int *x_out,
			  int *y_out)
{
	const int delta = a.count - b.count;

	s->furthest[0][1] = s->furthest[1][1] = 0;
	for (int round = 0; s->steps < STEPS_MAX; round++) {
		const int edits = round / 2, backward = round % 2, other_edits = edits - !backward;
		int *own = s->furthest[backward], *other = s->furthest[!backward];
		for (int i = edits; i >= -edits; i -= 2, s->steps++) {
			const int k = backward ? -i : i;
			const bool adds = k == -edits || (k != edits && own[k - 1] < own[k + 1]);
			int x = adds ? own[k + 1] : own[k - 1] + 1;
			for (; x < a.count && x - k < b.count &&
			       sequence_id(a, x, backward) == sequence_id(b, x - k, backward);
			     x++)
				s->steps++;
			own[k] = x;
			if ((delta + edits + other_edits) % 2 != 0 ||
			    abs(delta - k) > other_edits || x + other[delta - k] < a.count)
				continue;
			*x_out = backward ? a.count - x : x;
			*y_out = backward ? b.count - (x - k) : x - k;
			return true;
		}
	}
	return false;
}

static bool mark_unchanged_if_equal(struct search *s, struct symbol a, struct symbol b)
{
	if (a.id == b.id)
		s->diff->from.changed[a.line] = s->diff->to.changed[b.line] = false;
	return a.id == b.id;
}

/* Marks a longest common subsequence as unchanged. Each level of recursion halves the edits. */
static void search_run(struct search *s, struct sequence a, struct sequence b)
{
	int x, y;

	while (a.count > 0 && b.count > 0 && mark_unchanged_if_equal(s, *a.at, *b.at))
		a.at++, b.at++, a.count--, b.count--;
	while (a.count > 0 && b.count > 0 &&
	       mark_unchanged_if_equal(s, a.at[a.count - 1], b.at[b.count - 1]))
		a.count--, b.count--;
	if (a.count == 0 || b.count == 0 || !search_middle(s, a, b, &x, &y))
		return;
	search_run(s, (struct sequence){a.at, x}, (struct sequence){b.at, y});
	search_run(s, (struct sequence){a.at + x, a.count - x},
		   (struct sequence){b.at + y, b.count - y});
}

/* Returns the first unchanged line from `line` on, or the number of lines. */
static int text_skip_changed(const struct diff_text *t, int line)
{
	while (t->changed[line])
		line++;
	return line;
}

/* Among repeated lines, a run of changes [start, end) fits in several places. Moves each run down
 * until it lines up with a change in `other`, so that an added paragraph appears in one piece. */
static void text_slide(struct diff_text *t, const struct diff_text *other)
{
	for (int start = 0, end = 0, other_line = 0; (end = text_skip_changed(t, end)) < t->count;
	     end++) {
		if (start < end && !other->changed[other_line] &&
		    span_equal(t->lines[start], t->lines[end])) {
			t->changed[start++] = false;
			t->changed[end] = true;
		} else {
			start = end + 1;
		}
		other_line = text_skip_changed(other, other_line) + 1;
	}
}

/* Returns true if a line of `middle` occurs in the first `head` or last `tail` bytes of `text`. */
static bool occurs_around(const struct diff_text *middle, struct span text, size_t head,
			  size_t tail)
{
	const struct span *line = middle->lines, *end = line + middle->count;

	while (line < end && !memmem(text.data, head, line->data, line->size) &&
	       !memmem((const char *)text.data + text.size - tail, tail, line->data, line->size))
		line++;
	return line < end;
}

/* Returns the lines between the equal ends of both texts, and marks those ends as unchanged. If a
 * line occurs there too, the search might pair it differently, so all lines are returned. */
static struct line_diff without_equal_ends(const struct line_diff *d, struct span from)
{
	struct diff_text a = d->from, b = d->to;
	size_t head = 0, tail = 0; /* In bytes. */

	for (; a.count > 0 && b.count > 0 && span_equal(*a.lines, *b.lines); a.count--, b.count--)
		head += a.lines++->size, b.lines++, a.changed++, b.changed++;
	while (a.count > 0 && b.count > 0 && span_equal(a.lines[a.count - 1], b.lines[b.count - 1]))
		tail += a.lines[--a.count].size, b.count--;
	if (head + tail == 0 || a.count + b.count > MIDDLE_LINES_MAX ||
	    occurs_around(&a, from, head, tail) || occurs_around(&b, from, head, tail))
		return *d;
	memset(d->from.changed, 0, (size_t)d->from.count);
	memset(d->to.changed, 0, (size_t)d->to.count);
	memset(a.changed, 1, (size_t)a.count);
	memset(b.changed, 1, (size_t)b.count);
	return (struct line_diff){a, b};
}

struct line_diff line_diff_compare(struct span from, struct span to)
{
	struct line_diff d = {text_split(from), text_split(to)},
			 middle = without_equal_ends(&d, from);
	struct sequence a, b;

	common_lines(&middle, &a, &b);
	/* Each of the two search directions needs the diagonals from -reach to +reach. */
	const size_t reach = (size_t)(a.count + b.count) / 2 + 3;
	int *furthest = xcalloc(4 * reach, sizeof(int));

	search_run(&(struct search){&middle, {furthest + reach, furthest + 3 * reach}, 0}, a, b);
	text_slide(&d.from, &d.to);
	text_slide(&d.to, &d.from);
	free(furthest);
	free(a.at);
	free(b.at);
	return d;
}

void line_diff_free(struct line_diff *d)
{
	free(d->from.lines);
	free(d->from.changed);
	free(d->to.lines);
	free(d->to.changed);
}

/* --- the unified format --- */

/* Appends the "START,COUNT" of a hunk header. An empty range names the line before it. */
static void unified_range(struct writer *out, const char *before, int start, int count)
{
	char text[32];
	const int size = count == 1 ? snprintf(text, sizeof(text), "%s%d", before, start + 1)
				    : snprintf(text, sizeof(text), "%s%d,%d", before,
					       start + (count > 0), count);

	writer_raw(out, text, (size_t)size);
}

static void unified_line(struct writer *out, uint8_t sign, struct span line)
{
	static const char note[] = "\n\\ No newline at end of file\n";

	writer_u8(out, sign);
	writer_raw(out, line.data, line.size);
	if (((const char *)line.data)[line.size - 1] != '\n')
		writer_raw(out, note, strlen(note));
}

/* Appends one hunk, for the old lines [x, x_end) and the new lines [y, y_end). */
static void unified_hunk(const struct line_diff *d, int x, int y, int x_end, int y_end,
			 struct writer *out)
{
	unified_range(out, "@@ -", x, x_end - x);
	unified_range(out, " +", y, y_end - y);
	writer_raw(out, " @@\n", 4);
	while (x < x_end || y < y_end) {
		const bool deleted = d->from.changed[x], added = !deleted && d->to.changed[y];
		unified_line(out,
			     deleted ? '-'
			     : added ? '+'
				     : ' ',
			     added ? d->to.lines[y] : d->from.lines[x]);
		x += !added;
		y += !deleted;
	}
}

/* Counts and skips unchanged lines from old line *x and new line *y. True if a change follows. */
static bool unified_skip(const struct line_diff *d, int *x, int *y, int *count)
{
	for (*count = 0; !d->from.changed[*x] && !d->to.changed[*y]; ++*x, ++*y, ++*count)
		if (*x == d->from.count)
			return false;
	return true;
}

void line_diff_unified(const struct line_diff *d, struct writer *out)
{
	int x = 0, y = 0, same;

	for (bool more = unified_skip(d, &x, &y, &same); more;) {
		const int before = MIN(same, CONTEXT_LINES), x_start = x - before,
			  y_start = y - before;
		do {
			x = text_skip_changed(&d->from, x);
			y = text_skip_changed(&d->to, y);
			more = unified_skip(d, &x, &y, &same);
		} while (more && same <= 2 * CONTEXT_LINES);
		/* Changes close enough to share context are now in one hunk. Trim its end. */
		const int excess = MAX(same - CONTEXT_LINES, 0);
		unified_hunk(d, x_start, y_start, x - excess, y - excess, out);
	}
}
