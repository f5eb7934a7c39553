/* records.c: implements the functions that records.h describes. */
#include "tests/cluster/model/records.h"
#include "tests/cluster/model/stage.h"

#include <unistd.h>

#define KIB 1024
#define SPREAD_CELLS 16

struct cell {
	int write, offset;
};
_Static_assert(sizeof(struct cell) == CELL_BYTES, "a cell has no padding");

/* The margin is wider than the headers of a request, which count towards some thresholds. */
static int size_near(int threshold)
{
	return threshold + CELL_BYTES * (pick(4) ? pick(2 * SPREAD_CELLS + 1) - SPREAD_CELLS : 0);
}

int record_pick_size(int large_odds)
{
	/* Larger saves are staged in several log entries, and 1 MiB is the largest WRITE. */
	static const int large[] = {384 * KIB, 448 * KIB, 1024 * KIB};

	if (pick(large_odds) == 0)
		return size_near(large[pick(3)]);
	if (pick(100) == 0)
		return size_near(64 * KIB); /* The store's block. */
	if (pick(10) == 0) /* The largest inline file, and the keeper's slot for a request. */
		return size_near(pick(2) ? 4 * KIB : 8 * KIB);
	return CELL_BYTES;
}

const char *record_of(const struct call *write)
{
	static struct cell cells[1024 * KIB / CELL_BYTES + SPREAD_CELLS];
	const int number = call_number(write);

	for (int i = 0; i < write->size / CELL_BYTES; i++)
		cells[i] = (struct cell){number, i * CELL_BYTES};
	return (const char *)cells;
}

/* Zeros count as garbage, because call 0 is no write. So does all that finds no room. */
static void add_cell(struct call *read, struct cell cell)
{
	struct piece *last = read->piece_count ? &read->pieces[read->piece_count - 1] : NULL;

	if (cell.write <= 0 || read->piece_count >= PIECES_MAX - 1)
		cell.write = GARBAGE;
	if (last && last->write == cell.write && (cell.write == GARBAGE || last->to == cell.offset))
		last->to += CELL_BYTES;
	else
		read->pieces[read->piece_count++] =
			(struct piece){cell.write, cell.offset, cell.offset + CELL_BYTES};
}

int records_read(int fd, struct call *read)
{
	static struct cell cells[128 * KIB / CELL_BYTES];
	ssize_t got = sizeof(cells);
	off_t at = 0;

	/* On a local disk, a short read has reached the end. */
	for (; got == sizeof(cells); at += got) {
		got = pread(fd, cells, sizeof(cells), at);
		if (got < 0)
			return -1;
		for (int i = 0; i < got / CELL_BYTES; i++)
			add_cell(read, cells[i]);
	}
	/* If a page fails, the kernel returns those before it. The next read gets the error. */
	if (pread(fd, cells, 1, at) < 0)
		return -1;
	if (got % CELL_BYTES)
		add_cell(read, (struct cell){GARBAGE, 0});
	return 0;
}
