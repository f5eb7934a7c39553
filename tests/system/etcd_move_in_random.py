"""etcd_move_in_random.py BUILD ETCD...: moves random histories of each real etcd in, and compares.

ROUNDS=n (6) sets the number of histories, and SEED=n the first seed. Odd seeds stop etcd, and take
its database instead of a snapshot."""
import os
import random
import sys

from etcd_snapshots import b64, move_in, new_path, save, start_etcd

SEGMENTS = [b"a", b"b", b"c", b"", b"..", b"%a", b"x@3", b"\xff\0", b"l" * 300]
LEASES = [-3, 1, 2, 2**62]


def random_key(rng):
    return b"/".join(rng.choices(SEGMENTS, [9, 9, 9] + [1] * 6, k=rng.randint(1, 3))) or b"/"


def random_operation(rng):
    key = random_key(rng)
    if rng.random() < 0.25:
        end = rng.choice([b"", b"", key + b"\xff"])
        return {"request_delete_range": {"key": b64(key), "range_end": b64(end)}}
    value = rng.randbytes(rng.choice([0, 5, 5, 5, 5, 5, 200, 4097, 70000]))
    return {"request_put": {"key": b64(key), "value": b64(value),
                            "lease": rng.choice(LEASES + [0] * 12)}}


def write_history(rng, etcd):
    """Returns the compact revision. etcd refuses some requests, which then change nothing."""
    floor = 0
    for _ in range(250):
        kind = rng.random()
        if kind < 0.08:
            etcd("lease/grant", ID=rng.choice(LEASES), TTL=rng.randint(900, 9000))
        elif kind < 0.1:
            etcd("lease/revoke", ID=rng.choice(LEASES))
        elif kind < 0.107 and etcd.revision() > floor:
            floor = rng.randint(floor + 1, etcd.revision())
            etcd.must("kv/compaction", revision=floor, physical=True)
        else:
            etcd("kv/txn", success=[random_operation(rng) for _ in range(rng.choice([1, 1, 4]))])
    etcd.must("kv/put", key=b64("last"))
    return floor


def observe(server, floor):
    head = server.revision()
    seen = {"revision": head, "events": server.events(max(floor + 1, 2), head)}
    for at in range(max(floor, 1), head + 1):
        seen[f"keys at {at}"] = server.pairs(at)
    if floor > 1:
        seen["compacted"] = server("kv/range", key=b64("a"), revision=floor - 1).get("code")
    for number in LEASES:
        found = server("lease/timetolive", ID=number, keys=True)
        seen[f"lease {number}"] = found.get("grantedTTL"), sorted(found.get("keys", []))
    return seen


def compare(build, program, seed):
    data = new_path()
    etcd = start_etcd(program, data)
    floor = write_history(random.Random(seed), etcd)
    wanted = observe(etcd, floor)
    path = data + "/member/snap/db" if seed % 2 else save(etcd, program, new_path())
    etcd.stop()
    moved = move_in(build, path)
    found = observe(moved, floor)
    for name, value in wanted.items():
        assert found[name] == value, f"{program}, SEED={seed}: the {name} differ"
    moved.must("kv/deleterange", key=b64("\0"), range_end=b64("\0"))
    assert not os.listdir(moved.mount + "/etcd"), f"SEED={seed}: directories stay"
    moved.stop()
    print(f"{program}, SEED={seed}: revisions {floor} to {wanted['revision']} are equal")


FIRST = int(os.environ.get("SEED", random.randrange(10**6)))
for one in sys.argv[2:]:
    for n in range(int(os.environ.get("ROUNDS", 6))):
        compare(os.path.abspath(sys.argv[1]), one, FIRST + n)
