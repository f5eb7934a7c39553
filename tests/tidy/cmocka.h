/* cmocka.h: shows clang-tidy that a test ends at a failed assertion. cmocka does not declare that,
 * so the analyzer would report each use of a pointer after assert_non_null. No build uses this. */
#include_next <cmocka.h>

#undef assert_true
#undef assert_false
#undef assert_non_null
#undef assert_null
#undef assert_int_equal
#undef assert_int_not_equal
#undef fail
#undef skip

#define assert_true(c) ((c) ? (void)0 : __builtin_abort())
#define assert_false(c) assert_true(!(c))
#define assert_non_null(p) assert_true(p)
#define assert_null(p) assert_false(p)
#define assert_int_equal(a, b) assert_true((unsigned long)(a) == (unsigned long)(b))
#define assert_int_not_equal(a, b) assert_true((unsigned long)(a) != (unsigned long)(b))
#define fail() __builtin_abort()
#define skip() __builtin_abort()
