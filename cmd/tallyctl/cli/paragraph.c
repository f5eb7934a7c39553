/* Fills lines word by word. */
#include "cmd/tallyctl/cli/paragraph.h"

#include <string.h>

void paragraph_add(struct paragraph *p, const char *text, size_t size)
{
	if (size == 0)
		return;
	if (p->begun && p->column + 1 + (int)size > COLUMNS)
		p->column = fprintf(p->to, "\n%*s", p->indent, "") - 1;
	else if (p->begun)
		p->column += fprintf(p->to, " ");
	p->column += fprintf(p->to, "%.*s", (int)size, text);
	p->begun = true;
}

void paragraph_add_words(struct paragraph *p, const char *text)
{
	for (; *text; text += strspn(text, " ")) {
		paragraph_add(p, text, strcspn(text, " "));
		text += strcspn(text, " ");
	}
}
