/* wire.c: a network with delays between namespaces, for kernels without netem.
 *
 * Usage: wire DELAYS MACHINES
 *
 * The program makes a network namespace with the device "wire" for each machine, and prints the
 * path of each namespace. It passes an IPv4 packet whose address ends in N + 1 to machine N.
 *
 * The file DELAYS holds int[MACHINES][MACHINES], the microseconds from one machine to another. It
 * may change at any time. A negative delay drops the packets, and so does a full queue. */
#include "base/clock.h"

#include <err.h>
#include <fcntl.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <poll.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <unistd.h>

#define MACHINES_MAX 16u
#define QUEUED_MAX 4096u
#define IP_HEADER_BYTES 20 /* The header ends with the destination. */
#define SECOND_NS 1000000000

struct packet {
	struct packet *next;
	int64_t due_ns;
	unsigned to;
	size_t size;
	unsigned char bytes[];
};

struct wire {
	size_t machines;
	struct pollfd devices[MACHINES_MAX];
	const volatile int *delays_us;
	struct packet *queue; /* The packet that is due first comes first. */
	unsigned queued;
};

/* Returns the device of a new namespace. An open descriptor keeps the namespace's path valid. */
static int add_machine(void)
{
	struct ifreq request = {.ifr_name = "wire", .ifr_flags = IFF_TUN | IFF_NO_PI};

	if (unshare(CLONE_NEWNET) != 0)
		err(1, "unshare");
	int space = open("/proc/self/ns/net", O_RDONLY);
	int device = open("/dev/net/tun", O_RDWR | O_NONBLOCK);
	if (space < 0 || device < 0 || ioctl(device, TUNSETIFF, &request) != 0)
		err(1, "/dev/net/tun");
	printf("/proc/%d/fd/%d\n", (int)getpid(), space);
	return device;
}

static void receive(struct wire *w, unsigned from)
{
	static unsigned char bytes[1 << 16];
	ssize_t size;

	while ((size = read(w->devices[from].fd, bytes, sizeof bytes)) >= IP_HEADER_BYTES) {
		unsigned to = bytes[IP_HEADER_BYTES - 1] - 1u;
		if (bytes[0] >> 4 != 4 || to >= w->machines || w->queued == QUEUED_MAX)
			continue;
		int64_t delay_us = w->delays_us[from * w->machines + to];
		if (delay_us < 0)
			continue;
		int64_t due_ns = clock_mono_ns() + 1000 * delay_us;
		struct packet *p = malloc(sizeof *p + (size_t)size), **at = &w->queue;
		if (!p)
			err(1, "malloc");
		while (*at && (*at)->due_ns <= due_ns)
			at = &(*at)->next;
		*p = (struct packet){.next = *at, .due_ns = due_ns, .to = to, .size = (size_t)size};
		memcpy(p->bytes, bytes, p->size);
		*at = p;
		w->queued++;
	}
}

/* Delivers the packets that are due, and returns how many nanoseconds the caller may wait. */
static int64_t deliver(struct wire *w)
{
	for (struct packet *p; (p = w->queue) != NULL; free(p)) {
		int64_t left_ns = p->due_ns - clock_mono_ns();
		if (left_ns > 0)
			return left_ns;
		if (write(w->devices[p->to].fd, p->bytes, p->size) < 0)
			warn("a packet for machine %u is lost", p->to);
		w->queue = p->next;
		w->queued--;
	}
	return SECOND_NS;
}

int main(int argc, char **argv)
{
	struct wire w = {.machines = argc == 3 ? strtoul(argv[2], NULL, 10) : 0};

	if (w.machines < 1 || w.machines > MACHINES_MAX)
		errx(2, "usage: wire DELAYS MACHINES");
	w.delays_us = mmap(NULL, w.machines * w.machines * sizeof(int), PROT_READ, MAP_SHARED,
			   open(argv[1], O_RDONLY), 0);
	if (w.delays_us == MAP_FAILED)
		err(1, "%s", argv[1]);
	for (unsigned i = 0; i < w.machines; i++)
		w.devices[i] = (struct pollfd){.fd = add_machine(), .events = POLLIN};
	fclose(stdout);
	prctl(PR_SET_TIMERSLACK, 1UL);
	for (;;) {
		int64_t ns = deliver(&w);
		struct timespec timeout = {.tv_sec = ns / SECOND_NS, .tv_nsec = ns % SECOND_NS};
		ppoll(w.devices, w.machines, &timeout, NULL);
		for (unsigned i = 0; i < w.machines; i++)
			if (w.devices[i].revents)
				receive(&w, i);
	}
}
