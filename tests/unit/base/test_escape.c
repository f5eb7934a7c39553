/* Tests how names and messages are escaped. */
#include "base/escape.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

/* Each row has a name, its form for people, and its form in a patch. */
static void controls_are_escaped_and_other_text_is_not(void **state)
{
	static const char *const rows[][3] = {
		{"\u05d0\u2027\u202f", "\u05d0\u2027\u202f", "\u05d0\u2027\u202f"},
		{"a b", "a\\ b", "\"a b\""},
		{"\"", "\"", "\"\\\"\""},
		{"\\\n\x7f", "\\\\\\n\\177", "\"\\\\\\n\\177\""},
		{"\xc2\x9b", "\\302\\233", "\"\\302\\233\""},
		{"\xd8\x9c", "\\330\\234", "\"\\330\\234\""},
		{"\xe2\x80\xae\xe2\x80\xac", "\\342\\200\\256\\342\\200\\254",
		 "\"\\342\\200\\256\\342\\200\\254\""},
		{"\xe2\x80\xa8", "\\342\\200\\250", "\"\\342\\200\\250\""},
		{"\xe2\x81\xa9", "\\342\\201\\251", "\"\\342\\201\\251\""},
		{"\xe2\x80", "\\342\\200", "\"\\342\\200\""},
	};

	(void)state;
	for (size_t i = 0; i < sizeof(rows) / sizeof(*rows); i++) {
		struct writer name = {0}, patch = {0};
		escape_name(&name, span_of_string(rows[i][0]));
		escape_patch_name(&patch, span_of_string(rows[i][0]));
		writer_u8(&name, '\0');
		writer_u8(&patch, '\0');
		assert_string_equal((char *)name.data, rows[i][1]);
		assert_string_equal((char *)patch.data, rows[i][2]);
		writer_free(&name);
		writer_free(&patch);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(controls_are_escaped_and_other_text_is_not),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
