"""One client's linearizable reads at several round trips, against the last release and etcd."""
import contextlib
import json
import os
import time
from statistics import median

from cluster import BUILD, daemons, run, wait_for
from etcd import ETCD
from machines import Network, address
from network import read, wired
from pairs import AS_FAST, PAIRS, in_turns, verdict

SECONDS = 0.4
ROUND_TRIPS_MS = 0, 0.2, 1
CLIENT_PORT, PEER_PORT = 2379, 2380
ASK_STATUS = (f"curl -s --noproxy '*' -d {{}} 127.0.0.1:{CLIENT_PORT}/v3/maintenance/status "
              "|| echo {}")


class WiredEtcd:
    """Three members of etcd, each on a machine of its own. Clients run on their member's."""

    def __init__(self, work):
        self.network = Network(3)
        peers = [f"http://{address(i)}:{PEER_PORT}" for i in range(3)]
        local = f"http://127.0.0.1:{CLIENT_PORT}"
        for i, peer in enumerate(peers):
            daemons.spawn([*self.network.enter(i), ETCD, "--name", f"n{i}",
                           "--data-dir", work / f"etcd{i}", "--initial-cluster",
                           ",".join(f"n{k}={url}" for k, url in enumerate(peers)),
                           "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer,
                           "--listen-client-urls", local, "--advertise-client-urls", local],
                          os.devnull)
        wait_for("etcd", lambda: self.leader() is not None)
        self.load(0, "overwrite", 0)

    def close(self):
        self.network.close()

    def leader(self):
        for i in range(3):
            status = json.loads(run(*self.network.enter(i), "sh", "-c", ASK_STATUS))
            if status.get("leader", "none") == status.get("header", {}).get("member_id"):
                return i
        return None

    def load(self, machine, operation, seconds):
        return run(*self.network.enter(machine), BUILD / "tests/bench/peers/etcd_load",
                   CLIENT_PORT, operation, 1, seconds)

    def rate(self, role):
        return float(self.load((self.leader() + (role == "follower")) % 3, "read", SECONDS))


def rate(side, role):
    if isinstance(side, WiredEtcd):
        return side.rate(role)
    node = side.follower() if role == "follower" else side.leader
    return float(run(BUILD / "tests/bench/peers/mount_load", node.mount, "read", 1, SECONDS))


def rare_reads_per_second(cluster):
    """Returns the reciprocal of the median time of reads that are 100 ms apart."""
    times = []
    for _ in range(10):
        time.sleep(0.1)
        times.append(read(cluster.follower()))
    return 1 / median(times)


def report(title, rates):
    for label, aim in ("old", AS_FAST), ("etcd", ">= 2"):
        if label in rates:
            verdict(f"{title}, {1e6 / median(rates['new']):.0f} us; {label} "
                    f"{1e6 / median(rates[label]):.0f} us: times as fast",
                    median(a / b for a, b in zip(rates["new"], rates[label])), aim)


def one_client(work):
    with wired() as clusters, contextlib.ExitStack() as stack:
        for cluster in clusters.values():
            run(BUILD / "tests/bench/peers/mount_load", cluster.leader.mount, "read", 1, 0)
        sides = dict(clusters)
        if ETCD:
            sides["etcd"] = stack.enter_context(contextlib.closing(WiredEtcd(work)))
        for ms in ROUND_TRIPS_MS:
            for side in sides.values():
                side.network.set_round_trip(ms)
            for role in "leader", "follower":
                report(f"{role} at {ms} ms",
                       in_turns(sides, lambda side, _: rate(side, role), PAIRS))
            report(f"one read in 100 ms at {ms} ms",
                   in_turns(clusters, lambda cluster, _: rare_reads_per_second(cluster), PAIRS))
