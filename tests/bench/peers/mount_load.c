/* mount_load.c: prints the operations per second of a mounted file system.
 *
 * Usage: mount_load DIR OPERATION CLIENTS SECONDS
 *
 * If SECONDS is 0, the program only creates the files. */
#include "tests/bench/load.h"

#include <err.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

int main(int argc, char **argv)
{
	static const char *const names[] = {[BENCH_READ] = "read",
					    [BENCH_CREATE] = "create",
					    [BENCH_OVERWRITE] = "overwrite",
					    [BENCH_STAT] = "stat",
					    [BENCH_READDIR] = "readdir"};
	static struct bench_result result;
	unsigned long clients = argc == 5 ? strtoul(argv[3], NULL, 10) : 0;
	unsigned op = 0;

	while (clients > 0 && op <= BENCH_READDIR && strcmp(names[op], argv[2]) != 0)
		op++;
	if (clients < 1 || clients > BENCH_CLIENTS_MAX || op > BENCH_READDIR)
		errx(2, "usage: mount_load DIR read|create|overwrite|stat|readdir CLIENTS SECONDS");
	double seconds = strtod(argv[4], NULL);
	int error = seconds > 0 ? bench_load_run(argv[1], op, (unsigned)clients, seconds, &result)
				: bench_load_prepare(argv[1]);
	if (error)
		errx(1, "%s: %s", argv[1], strerror(-error));
	if (seconds > 0)
		printf("%.0f\n", bench_result_rate(&result));
	return 0;
}
