"""etcd_move_in_random.py BUILD ETCD...: moves random histories of each real etcd in, and compares.

ROUNDS=n (6) sets the number of histories, and SEED=n the first seed. Odd seeds stop etcd, and take
its database instead of a snapshot. Each third seed turns authentication on."""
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


def add_users(rng, etcd):
    for role in "root", "r1", "r2":
        etcd.must("auth/role/add", name=role)
    for _ in range(8):
        key = random_key(rng)
        etcd.must("auth/role/grant", name=rng.choice(["r1", "r2"]), perm={
            "permType": rng.randrange(3), "key": b64(key),
            "range_end": b64(rng.choice([b"", b"\0", key + b"z"]))})
    etcd.must("auth/user/add", name="certified", options={"no_password": True})
    for user, roles in ("root", ["root"]), ("ann", rng.sample(["r1", "r2"], rng.randint(0, 2))):
        etcd.must("auth/user/add", name=user, password=user + " knows")
        for role in roles:
            etcd.must("auth/user/grant", user=user, role=role)
    etcd.must("auth/enable")


def observe_users(server):
    """Leaves the server with root's token."""
    seen = {"answers to strangers": server("kv/range", key=b64("a")).get("code")}
    for user in "ann", "root":
        login = server.must("auth/authenticate", name=user, password=user + " knows")
        server.token = login["token"]
    for user in server.must("auth/user/list")["users"]:
        seen[f"roles of {user}"] = server.must("auth/user/get", name=user).get("roles")
    for role in "r1", "r2":
        seen[f"grants of {role}"] = server.must("auth/role/get", role=role).get("perm")
    return seen


def observe(server, floor, has_users):
    seen = observe_users(server) if has_users else {}
    head = server.revision()
    seen.update(revision=head, events=server.events(max(floor + 1, 2), head))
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
    rng, has_users = random.Random(seed), seed % 3 == 0
    floor = write_history(rng, etcd)
    if has_users:
        add_users(rng, etcd)
    wanted = observe(etcd, floor, has_users)
    login = ["--user=root:root knows"] if has_users else []
    path = data + "/member/snap/db" if seed % 2 else save(etcd, program, new_path(), *login)
    etcd.stop()
    moved = move_in(build, path)
    found = observe(moved, floor, has_users)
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
