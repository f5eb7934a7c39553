"""The parts about distance and size: members far apart, and large stores."""
import base64
import json
import os
import random
import subprocess
import time
from contextlib import closing
from http.client import HTTPConnection
from pathlib import Path
from statistics import median

from cluster import BASELINE, BUILD, Cluster, Node, Unmeasured, old_and_new, ports, wait_for
from etcd import ETCD, enable_auth, etcd_follower, grpc
from pairs import AS_FAST, PAIRS, Pairs, expect_mean, ratio_of_rates, timed, verdict
from runner import scaled

GRPC_SECONDS = 1
SHORT_TURNS, SHORT_SECONDS = 4, 0.25
TXN_KEYS = 2000


class ApiNode(Node):
    """A node that also serves etcd's API."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.api_port = next(ports)

    def options(self):
        return [*super().options(), f"etcd=127.0.0.1:{self.api_port}", "etcd_tls=off"]


def grpc_speedup(title, operation, ports_by_label, aim, clients=1):
    """Compares the rates on two ports, of which the reference comes first."""
    for port in ports_by_label.values():
        grpc(port, "overwrite", clients, 0)
    ratio = ratio_of_rates(ports_by_label,
                           lambda port: float(grpc(port, operation, clients, GRPC_SECONDS)), PAIRS)
    verdict(f"{title}: times as fast as {next(iter(ports_by_label))}", ratio, aim)


def against_etcd(title, operation, port, aim, round_trip_ms=0, clients=1):
    if not ETCD:
        print(f"    {title}: set BENCH_ETCD to compare with etcd")
        return
    with etcd_follower(round_trip_ms) as etcd_port:
        grpc_speedup(title, operation, {"etcd": etcd_port, "new": port}, aim, clients)


def seconds_of(call):
    began = time.monotonic()
    call()
    return time.monotonic() - began


def base64_of(text):
    return base64.b64encode(text.encode()).decode()


def put_operation(key, value):
    return {"request_put": {"key": base64_of(key), "value": base64_of(value)}}


def delete_operation(key):
    return {"request_delete_range": {"key": base64_of(key)}}


def batches(items, size):
    return [items[first:first + size] for first in range(0, len(items), size)]


def in_txns(cluster, operations):
    """Runs the operations through etcd's API. They are nested, since a list has at most 128."""
    for batch in batches(operations, TXN_KEYS):
        nested = [{"request_txn": {"success": part}} for part in batches(batch, 100)]
        with closing(HTTPConnection("127.0.0.1", cluster.leader.api_port)) as connection:
            connection.request("POST", "/v3/kv/txn", json.dumps({"success": nested}))
            answer = json.load(connection.getresponse())
        if not answer.get("succeeded"):
            raise Unmeasured(f"a transaction failed: {answer}")


def sites(_):
    """Writes on a follower, with a round trip of 10 ms between all members."""
    title, echo = "put on a follower at 10 ms", "for i in $(seq 20); do echo $i > f; done"
    with old_and_new(round_trip_ms=10, node_class=ApiNode) as sides:
        api = {label: cluster.follower().api_port for label, cluster in sides.items()}
        grpc_speedup(title, "overwrite", api, AS_FAST)
        Pairs("echo > f on a follower at 10 ms", sides, lambda cluster, _:
              timed(echo, cluster.follower().mount)).expect_speedup(AS_FAST)
        new = sides["new"]
        for i in range(scaled(200)):
            (new.follower().mount / "f").write_text(str(i))
            if (new.nodes[i % 2 * 2].mount / "f").read_text() != str(i):
                raise Unmeasured("a read after a save was stale")


def gets(_):
    """Reads through etcd's API on a follower with a read lease."""
    with Cluster(BUILD, "consistency=leased", node_class=ApiNode) as new, \
            Cluster(BASELINE, "consistency=leased", node_class=ApiNode) as old:
        port = new.follower().api_port
        grpc_speedup("leased get", "read", {"old": old.follower().api_port, "new": port}, AS_FAST)
        against_etcd("leased get", "read", port, ">= 6")


def etcd(_):
    """Measures the table in docs/performance.md: requests to a follower, against etcd."""
    for title, operation, clients, consistency, round_trip_ms, aim in (
            ("get, 1 client", "read", 1, "linearizable", 0, ">= 1.3"),
            ("get, 1 client, leased", "read", 1, "leased", 0, ">= 6"),
            ("get, 64 clients", "read", 64, "linearizable", 0, ">= 3"),
            ("put, 64 clients", "overwrite", 64, "linearizable", 0, ">= 2"),
            ("put, 1 client, at 10 ms", "overwrite", 1, "linearizable", 10, ">= 1.7")):
        with Cluster(BUILD, f"consistency={consistency}", round_trip_ms=round_trip_ms,
                     node_class=ApiNode) as new:
            against_etcd(title, operation, new.follower().api_port, aim, round_trip_ms, clients)


def token(_):
    """Measures requests with a token to a follower, against etcd with a token."""
    if not ETCD:
        print("    token: set BENCH_ETCD to compare with etcd")
        return
    with Cluster(BUILD, node_class=ApiNode) as new, etcd_follower() as etcd_port:
        sides = {"etcd": etcd_port, "new": new.follower().api_port}
        grpc(sides["new"], "overwrite", 64, 0), grpc(etcd_port, "overwrite", 64, 0)
        tokens = {port: enable_auth(port) for port in sides.values()}
        for title, operation, aim in ("get", "read", ">= 2.5"), ("put", "overwrite", ">= 2"):
            ratio = ratio_of_rates(
                sides, lambda port: float(grpc(port, operation, 64, GRPC_SECONDS, tokens[port])),
                PAIRS)
            verdict(f"{title}, 64 clients with a token: times as fast as etcd", ratio, aim)


def tokenless(_):
    """Measures etcd's API with authentication off. As in `defaults`, each pair has new clusters."""
    cases = {("read", 1): [], ("read", 64): [], ("overwrite", 1): [], ("overwrite", 64): [],
             ("watch", 1000): []}
    for _ in range(PAIRS):
        with old_and_new(node_class=ApiNode) as clusters:
            sides = {label: cluster.follower().api_port for label, cluster in clusters.items()}
            for port in sides.values():
                grpc(port, "overwrite", 64, 0)
            for case, ratios in cases.items():
                ratios.append(ratio_of_rates(
                    sides, lambda port: float(grpc(port, *case, SHORT_SECONDS)), SHORT_TURNS))
    for (operation, clients), ratios in cases.items():
        expect_mean(f"gRPC {operation}, clients={clients}", ratios, ">= 0.97")


def million(_):
    """Has a large, old directory, and then 1,000,000 keys of 256 bytes in a revision each."""
    count = scaled(1_000_000)

    def pages(cluster, _):
        return {"seconds": seconds_of(lambda:
                                      grpc(cluster.leader.api_port, "walk", 1, count // 10))}

    def log(cluster, _):
        return {"seconds": seconds_of(lambda: cluster.tallyctl("log", "--limit", 10, "old"))}

    def resident(cluster, _):
        cluster.leader.restart()
        return {"resident_mib": cluster.leader.proc_field("status", "VmRSS") / 1024}

    with old_and_new(size=1, node_class=ApiNode) as sides:
        for cluster in sides.values():
            in_txns(cluster, [put_operation(f"old/{i}", "x") for i in range(count // 10)])
            grpc(cluster.leader.api_port, "fill", 64, count)
        Pairs(f"{count // 10} keys in pages of 500", sides, pages).expect_speedup(AS_FAST)
        Pairs("log --limit 10 of an old directory", sides, log).expect_speedup(AS_FAST)
        Pairs("memory after a restart", sides, resident).expect_ratio("resident_mib", "<= 1.05")


def equal(_):
    """Saves the same 100 KB again and again, in place and by rename."""
    count, content = scaled(1000), random.Random(1).randbytes(100_000)

    def stored_mb(node, name):
        node.restart()
        before = int(node.status()["used_bytes"])
        for _ in range(count):
            (node.mount / name).write_bytes(content)
            os.rename(node.mount / name, node.mount / "f")
        node.restart()
        return {"mb": (int(node.status()["used_bytes"]) - before) / 1e6}

    with old_and_new(size=1) as sides:
        Pairs(f"{count} equal saves in place", sides,
              lambda cluster, _: stored_mb(cluster.leader, "f")).expect_ratio("mb", "<= 1.05")
        Pairs(f"{count} equal saves by rename", sides,
              lambda cluster, _: stored_mb(cluster.leader, "f.new"))


def add_keys(cluster, count):
    grpc(cluster.leader.api_port, "fill", 64, count)


def add_revisions(cluster, count):
    grpc(cluster.leader.api_port, "repeat", 64, count)


def add_deleted(cluster, count):
    in_txns(cluster, [put_operation(f"many/gone{i}", "x") for i in range(count)])
    in_txns(cluster, [delete_operation(f"many/gone{i}") for i in range(count)])


# Each store has the file many/0000000, the directory `old`, and what the function adds to `many`.
GROWN = [("keys", add_keys, 1_000_000), ("revisions", add_revisions, 1_000_000),
         ("deleted", add_deleted, 100_000)]
# The answers of these commands do not grow with the store. `t` is tallyctl, and `f` is that file.
OPERATIONS = ["stat $f", "cat $f", "echo $$ > $f", "touch many/z; rm many/z", "stat $f@",
              "cat old/f@-1", "stat $f@3", "ls -f many | head -3", "! rmdir many 2>&1",
              "mv $f many/z; mv many/z $f", "cat @status", "t get $f",
              "t get many/ --prefix --limit 1", "t log --limit 10", "t log --limit 1 old",
              "t log --all --limit 1 old", "t log --limit 1 $f", "t undo --dry-run old",
              "t show 3", "t blame old/f"]


def operation_times(grow, count):
    """Returns the milliseconds of each operation, in a new store that has grown by `count`."""
    with Cluster(BUILD, size=1, node_class=ApiNode) as cluster:
        for key, value in ("old/f", 1), ("many/0000000", 1), ("old/f", 2):
            cluster.tallyctl("put", key, value)
        grow(cluster, count)
        names = f'f=many/0000000; t() {{ "{BUILD}/tallyctl" "$@"; }}'
        return [1000 * median(timed(f"{names}; {line}", cluster.leader.mount)["seconds"]
                              for _ in range(PAIRS)) for line in OPERATIONS]


def growth(_):
    """Prints a table of how much longer each operation takes in a store 100 times as large."""
    columns = {}
    for name, grow, count in GROWN:
        small, large = (operation_times(grow, scaled(size)) for size in (count // 100, count))
        columns[f"{scaled(count)} {name}"] = list(zip(small, large))
    print(f"{'ms in the small and the large store':<36}", *(f"{name:>19}" for name in columns))
    for line, *cells in zip(OPERATIONS, *columns.values()):
        print(f"    {line:<32}", *(f"{small:10.1f} {large:8.1f}" for small, large in cells))
    for name, cells in columns.items():
        verdict(f"{name}: the largest growth", max(b / a for a, b in cells), "<= 5")


def erasure(_):
    """Measures how far a restarted node's resident memory rises while it erases one file."""
    leak = "a password that has leaked"

    def is_stored(node):
        """A file that vanishes during the search is an error of grep, and proves nothing."""
        return subprocess.call(["grep", "-rqsF", leak, node.data]) != 1

    for name, grow, count in GROWN[:2]:
        with Cluster(BUILD, size=1, node_class=ApiNode) as cluster:
            node = cluster.leader
            cluster.tallyctl("put", "secret", leak)
            grow(cluster, scaled(count))
            cluster.tallyctl("put", "secret", "removed")
            node.restart()
            if not is_stored(node):
                raise Unmeasured("the secret is not visible in the node's files")
            before = node.proc_field("status", "VmRSS")
            Path(f"/proc/{node.process.pid}/clear_refs").write_text("5")  # This resets VmHWM.
            cluster.tallyctl("compact", "now", "secret", "--timeout", "5m")
            wait_for("the erasure", lambda node=node: not is_stored(node), step_s=1)
            verdict(f"erasing one file among {scaled(count)} {name}: MiB",
                    (node.proc_field("status", "VmHWM") - before) / 1024, "<= 32")


SCALE_PARTS = (sites, gets, etcd, token, tokenless, million, equal, growth, erasure)
