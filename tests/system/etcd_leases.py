"""Mixes tallyctl's history commands at random with leases and with etcd's lock recipe.

    etcd_leases.py TALLYCTL DIRECTORY STEPS MOUNT PORT...

MOUNT and the ports belong to one new cluster without etcd_root=. Local copies go to DIRECTORY.
ETCD_SEED=n repeats a run. After each step, the script checks these rules:

* The keys that were put with a lease are exactly those that their owners have left there.
* Each of them still has its lease, and the revision of its creation.
* The oldest key of a lock is that of its holder. So no lock has two holders, or a dead one.
"""
import base64
import collections
import json
import os
import random
import shutil
import subprocess
import sys

from etcd_differential import Connection, b64

LOCKS = ["app/lock", "app/sub/lock"]
# These names are also put without a lease. Some are directories of others.
NAMES = ["app/a", "app/b", "app/sub/a", "app/sub/b", "app/x", "app/x/a"]
PATHS = ["app", "app", "app", "app/sub", "app/lock", "app/x", "app/a"]
# The value of each key with a lease begins so, and no other value does.
ALIVE = b"alive "

Key = collections.namedtuple("Key", "value lease created")


class World:
    def __init__(self, seed, tallyctl, directory, mount, ports):
        self.random = random.Random(seed)
        self.tallyctl, self.copy, self.mount = tallyctl, f"{directory}/copy", mount
        self.nodes = [Connection(port) for port in ports]
        self.sessions, self.last_lease, self.revision = [], 0, 1
        self.living = {}  # The keys that must exist with a lease, by name.
        self.queues = {lock: [] for lock in LOCKS}  # The holder of each lock, then its waiters.
        self.done = collections.Counter()

    def call(self, path, **request):
        node = self.random.choice(self.nodes)
        node.send(path, json.dumps(request))
        answer = node.receive()
        assert "header" in answer, f"{path} {request}: {answer}"
        self.revision = int(answer["header"]["revision"])
        return answer

    def ctl(self, *arguments):
        """Runs tallyctl, which may refuse. Returns its output, or None after a refusal."""
        result = subprocess.run([self.tallyctl, "--timeout", "50s", *map(str, arguments)],
                                cwd=self.mount, stdin=subprocess.DEVNULL, capture_output=True,
                                text=True)
        assert result.returncode in (0, 1), f"{arguments}: {result}"
        self.done[arguments[0]] += result.returncode == 0
        self.done["left alone"] += "because of a lease" in result.stderr
        return None if result.returncode else result.stdout

    def keys(self, prefix, **more):
        end = prefix[:-1] + chr(ord(prefix[-1]) + 1)
        answer = self.call("kv/range", key=b64(prefix.encode()), range_end=b64(end.encode()),
                           **more)
        names = [pair["key"] for pair in answer.get("kvs", [])]
        assert len(names) == len(set(names)), f"a key has two paths: {answer}"
        return {base64.b64decode(pair["key"]).decode():
                Key(base64.b64decode(pair.get("value", "")), int(pair.get("lease", 0)),
                    int(pair["create_revision"])) for pair in answer.get("kvs", [])}

    def forget(self, names):
        for name in list(names):
            self.living.pop(name, None)
            for queue in self.queues.values():
                if name in queue:
                    queue.remove(name)

    def session(self):
        if len(self.sessions) < 3:
            self.last_lease += 1
            self.call("lease/grant", ID=self.last_lease, TTL=100000)
            self.sessions.append(self.last_lease)
        return self.random.choice(self.sessions)

    def end_session(self):
        lease = self.session()
        self.sessions.remove(lease)
        self.call("lease/revoke", ID=lease)
        self.forget(name for name, key in self.living.items() if key.lease == lease)

    def put_setting(self):
        name = self.random.choice(NAMES)
        self.call("kv/put", key=b64(name.encode()), value=b64(b"%d" % self.revision))
        self.forget([name])

    def put_sign_of_life(self):
        name, lease = self.random.choice(NAMES), self.session()
        value = ALIVE + b"%d" % self.revision
        answer = self.call("kv/put", key=b64(name.encode()), value=b64(value), lease=lease,
                           prev_kv=True)
        created = answer.get("prev_kv", {}).get("create_revision", self.revision)
        self.living[name] = Key(value, lease, int(created))

    def delete(self):
        name = self.random.choice(NAMES + list(self.living))
        self.call("kv/deleterange", key=b64(name.encode()))
        self.forget([name])

    def lock(self):
        """As in etcd's recipe, a session creates its key below the lock unless the key exists."""
        lock, lease = self.random.choice(LOCKS), self.session()
        name = f"{lock}/{lease:x}"
        key = b64(name.encode())
        answer = self.call("kv/txn", compare=[{"key": key, "target": "CREATE"}], success=[
            {"request_put": {"key": key, "value": b64(ALIVE), "lease": lease}}])
        if answer.get("succeeded"):
            self.living[name] = Key(ALIVE, lease, self.revision)
            self.queues[lock].append(name)

    def past(self):
        return max(1, self.revision - int(self.random.expovariate(0.1)))

    def undo(self):
        self.ctl("undo", self.random.choice(PATHS + [self.past() for _ in PATHS]))

    def rollback(self):
        self.ctl("rollback", self.random.choice(PATHS), self.past())

    def take_copy(self):
        shutil.rmtree(self.copy, ignore_errors=True)
        if os.path.isdir(f"{self.mount}/app"):
            shutil.copytree(f"{self.mount}/app", self.copy)

    def publish(self):
        self.ctl("publish", self.copy, "--to", "app")

    def publish_without_confirming(self):
        """Clients go on, and then the end of the publish's lease starts the undo."""
        self.ctl("publish", self.copy, "--to", "app", "--confirm", "1h")
        leases = {int(line, 16) for line in self.ctl("lease", "list").splitlines()[1:]}
        drafts = leases - set(self.sessions)
        if not drafts:
            return
        for step in self.random.choices([self.lock, self.end_session, self.put_sign_of_life], k=3):
            step()
        draft, = drafts
        assert self.ctl("lease", "revoke", f"{draft:016x}") is not None
        self.done["automatic undo"] += 1

    def end_session_while_moved(self):
        """Renames a directory, and back. That makes new keys, so locks must have no waiters."""
        if not os.path.isdir(f"{self.mount}/app") or any(q[1:] for q in self.queues.values()):
            return
        # The name is new each time, because an undo can bring back an earlier one.
        moved = f"{self.mount}/app.{self.revision}"
        os.rename(f"{self.mount}/app", moved)
        self.end_session()
        os.rename(moved, f"{self.mount}/app")
        self.keys("app/")
        self.living = {name: key._replace(created=self.revision)
                       for name, key in self.living.items()}
        self.done["rename"] += 1

    def check(self):
        found = {name: key for name, key in self.keys("app").items()
                 if key.value.startswith(ALIVE) or key.lease}
        assert found == self.living, f"differences: {found.items() ^ self.living.items()}"
        for lock, queue in self.queues.items():
            oldest = self.keys(f"{lock}/", sort_target="CREATE", sort_order="ASCEND", limit=1)
            assert list(oldest) == queue[:1], f"{lock}: {oldest} holds it in place of {queue}"

    def run(self, count):
        weights = {self.put_setting: 5, self.put_sign_of_life: 4, self.delete: 3, self.lock: 4,
                   self.end_session: 3, self.undo: 4, self.rollback: 3, self.take_copy: 1,
                   self.publish: 1, self.publish_without_confirming: 1,
                   self.end_session_while_moved: 1}
        for number in range(count):
            step, = self.random.choices(list(weights), list(weights.values()))
            try:
                step()
                self.check()
            except AssertionError as error:
                sys.exit(f"step {number}, {step.__name__}: {error}")
        print(f"# {count} steps: {dict(self.done)}")
        for what in "undo", "rollback", "publish", "automatic undo", "left alone":
            assert self.done[what] > 0, f"no step has had the result: {what}"


def main():
    tallyctl, directory, count, mount, *ports = sys.argv[1:]
    seed = int(os.environ.get("ETCD_SEED", random.randrange(2**32)))
    print(f"# ETCD_SEED={seed}", flush=True)
    world = World(seed, os.path.abspath(tallyctl), os.path.abspath(directory), mount,
                  [int(port) for port in ports])
    world.run(int(count))


main()
