/* wrap.h: replaces a function at link time. programs.mk finds the names by this macro. */
#ifndef TALLY_TESTS_KERNEL_WRAP_H
#define TALLY_TESTS_KERNEL_WRAP_H

/* Begins the definition of the replacement, which can call the original as __real_NAME. */
#define WRAP(type, name, ...)                                                                      \
	__typeof__(name) __real_##name, __wrap_##name;                                             \
	type __wrap_##name(__VA_ARGS__)

#endif
