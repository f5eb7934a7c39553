"""The sweep: each feature on a small and a large input, against the tool that it replaces."""
import os
import re
import resource
import time
from statistics import median

import sweep_api
import sweep_files
from fleet import process_cpu_ms
from pairs import PAIRS, in_turns, verdict

ROWS = re.compile(os.environ.get("BENCH_ROWS", ""))


def client_cpu_ms():
    usages = map(resource.getrusage, (resource.RUSAGE_SELF, resource.RUSAGE_CHILDREN))
    return 1000 * sum(usage.ru_utime + usage.ru_stime for usage in usages)


def cost(side, turn, workload, size):
    """Runs a workload, which is a generator. Only the part between its two yields is measured."""
    def clocks():
        servers = sum(map(process_cpu_ms, side.servers))
        return servers + (client_cpu_ms() if side.counts_client else 0), 1000 * time.monotonic()

    steps = workload(side, f"{workload.__name__.replace('_', '-')}-{size}", size, turn)
    next(steps)
    before = clocks()
    next(steps)
    after = clocks()
    next(steps, None)
    return after[0] - before[0], after[1] - before[1]


def sweep(work):
    print(f"{'':<44}{'processor time, ms':>28}{'elapsed, ms':>19}")
    for module in sweep_api, sweep_files:
        rows = [(title, workload, size) for workload, sizes in module.WORKLOADS.items()
                for size in sizes if ROWS.search(title := workload.__doc__.format(size))]
        if not rows:
            continue
        with module.sides(work) as sides_for:
            for title, workload, size in rows:
                sides = sides_for(workload)
                time.sleep(1.5)  # The members store the last row's changes in the background.
                peer, ours = in_turns(sides, lambda side, turn: cost(side, turn, workload, size),
                                      PAIRS).values()
                cpu, elapsed = ([median(run[i] for run in runs) for runs in (ours, peer)]
                                for i in (0, 1))
                verdict(f"{title:<38} {cpu[0]:8.1f} {next(iter(sides)):>7} {cpu[1]:8.1f}"
                        f" {elapsed[0]:9.1f} {elapsed[1]:8.1f}",
                        median(a[0] / b[0] for a, b in zip(peer, ours)), ">= 2")
