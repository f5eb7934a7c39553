"""The parts about a real network: a distant leader, more than three members, and read leases."""
import contextlib
import subprocess
import time
from statistics import mean, median

from cluster import BASELINE, BUILD, wait_for
from everyday import prepare_walks
from machines import WiredCluster
from pairs import AS_FAST, Pairs, timed, verdict
from runner import scaled
from scale import seconds_of

# With these timeouts, neither load nor a short cut causes an election.
PATIENT = "election=2s,timeout=15s"
MOVE_SECONDS = 15
# After this time without a read, no lease is left.
IDLE_SECONDS = 0.6


class ElectedCluster(WiredCluster):
    """The winner of the first election leads, since a leader that move-leader chose would stay."""

    def leaders(self):
        return [node for node in self.nodes if node.status().get("role") == "leader"]

    def restore_leader(self):
        wait_for("an election", self.leaders)
        self.leader = self.leaders()[0]


@contextlib.contextmanager
def wired(*new_options, size=3, kind=WiredCluster):
    with kind(BASELINE, PATIENT, size=size) as old, \
            kind(BUILD, PATIENT, *new_options, size=size) as new:
        for cluster in old, new:
            save(cluster.leader)
        yield {"old": old, "new": new}


def read(node):
    return seconds_of((node.mount / "f").read_bytes)


def save(node):
    return seconds_of(lambda: (node.mount / "f").write_bytes(b"x"))


def figures(seconds):
    return {"seconds": seconds, "ms": 1000 * seconds}


def now_and_then(operation, node):
    """Returns the median of operations that are too far apart to share any work."""
    times = []
    for _ in range(5):
        time.sleep(0.02)
        times.append(operation(node))
    return figures(median(times))


def near(_):
    """Two members are 1 ms apart. The third is 30 ms away, and has won the election."""
    with wired(kind=ElectedCluster) as sides:
        distant = {cluster: cluster.nodes.index(cluster.leader) for cluster in sides.values()}
        for cluster, machine in distant.items():
            cluster.network.set_round_trip(1)
            cluster.network.set_round_trip(30, machine)
        end = time.monotonic() + MOVE_SECONDS
        roles = {}
        for cluster, machine in distant.items():
            wait_for("another leader",
                     lambda: set(cluster.leaders()) - {cluster.leader} or time.monotonic() > end)
            # Either near member may lead now. Members are compared by role, the leader first.
            leaders = cluster.leaders()
            others = sorted((cluster.nodes[machine - 1], cluster.nodes[machine - 2]),
                            key=lambda node: node not in leaders)
            roles[cluster] = *others, cluster.nodes[machine]
        for role, where in enumerate(("the leader", "the near follower", "the distant member")):
            for name, operation in ("open", read), ("save", save):
                Pairs(f"{name} on {where}", sides, lambda cluster, _: now_and_then(
                    operation, roles[cluster][role])).expect_speedup(AS_FAST)


def five(_):
    """Opens a file on a follower of four and of five members, 10 ms apart."""
    for size in 4, 5:
        with wired(size=size) as sides:
            for cluster in sides.values():
                cluster.network.set_round_trip(10)
            Pairs(f"open with {size} members at 10 ms", sides, lambda cluster, _:
                  now_and_then(read, cluster.follower())).expect_speedup(AS_FAST)


def walk_after_rest(cluster, script):
    time.sleep(IDLE_SECONDS)
    return timed(script, cluster.follower().mount)["seconds"]


def save_as_idle_member_drops_off(cluster, _):
    cluster.network.set_round_trip(2)
    timed("ls -lR etc/p0", cluster.follower().mount)
    time.sleep(IDLE_SECONDS)
    cluster.network.cut_off(1)
    seconds = save(cluster.nodes[2])
    cluster.network.set_round_trip(2)
    return figures(seconds)


def saves_beside_distant_walker(cluster, _):
    cluster.network.set_round_trip(30, 1)
    # timeout(1) passes the signal on to ls.
    with subprocess.Popen(["timeout", "600", "sh", "-c", "while ls -lR etc; do :; done"],
                          cwd=cluster.follower().mount, stdout=subprocess.DEVNULL) as walker:
        try:
            time.sleep(1)
            return figures(mean(save(cluster.nodes[2]) for _ in range(scaled(400))))
        finally:
            walker.terminate()


def leased(work):
    """Compares consistency=leased with the old default: walks at 5 ms, and others' saves."""
    walks = prepare_walks(work)
    with wired("consistency=leased") as sides:
        for cluster in sides.values():
            timed(f"cp -a {work}/etc .", cluster.follower().mount)
            cluster.network.set_round_trip(5)
        for name, script in walks.items():
            # The old build waits for the network for seconds, so one run is exact enough.
            old = walk_after_rest(sides["old"], script)
            new = median(walk_after_rest(sides["new"], script) for _ in range(3))
            verdict(f"{name}, {new:.2f} against {old:.2f} s: times as fast", old / new, ">= 8")
        Pairs("a save as an idle member drops off", sides, save_as_idle_member_drops_off,
              count=3).expect_speedup(">= 0.2")
        Pairs("saves while a distant member walks", sides, saves_beside_distant_walker,
              count=2).expect_speedup(">= 0.6")


NETWORK_PARTS = near, five, leased
