"""soak_load.py RESULTS member|mirror MEMBER...: the programs that soak.py runs on one machine.

Each function below is one program, which a thread repeats until the file RESULTS/stop exists. Calls
may fail with an OSError, because the cluster has faults. Any other exception ends the process.
"""
import base64
import collections
import contextlib
import fcntl
import http.client
import itertools
import json
import os
import random
import shutil
import socket
import subprocess
import sys
import threading
import time
from pathlib import Path

RESULTS, SHARED, NAME = Path(sys.argv[1]), Path("/etc/shared"), socket.gethostname()
MEMBERS = sys.argv[3:]
OWN = SHARED / NAME
counts = collections.Counter()


def save(path, text):
    """Saves as an editor does, so that no reader sees half a file."""
    temporary = path.with_name(f".{path.name}.{NAME}")
    temporary.write_text(text)
    temporary.rename(path)


def edit(turn):
    """The acknowledged number is also recorded outside the cluster, for read_fresh."""
    save(OWN / "number", f"{turn}\n" + "option = value\n" * random.randrange(200))
    save(RESULTS / NAME, str(turn))


def read_fresh(turn):
    writer = MEMBERS[turn % len(MEMBERS)]
    acknowledged = int((RESULTS / writer).read_text())
    found = int((SHARED / writer / "number").read_text().split()[0])
    assert found >= acknowledged, f"{writer} has saved {acknowledged}, but {NAME} reads {found}"


def count_under_lock(turn):
    with open(SHARED / "lock", "a") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        save(SHARED / "counter", str(int((SHARED / "counter").read_text()) + 1))


def churn(turn):
    """Every name is new, so a table that never forgets a name or an inode would grow. The large
    files bring the daemon's reusable buffers to their limits early, and not by chance later."""
    for old in OWN.glob("tree*"):
        shutil.rmtree(old)
    tree = OWN / f"tree{turn}"
    tree.mkdir()
    (tree / "file").write_bytes(os.urandom(4 << 20 if turn % 50 == 0 else 5000))
    os.setxattr(tree / "file", "user.turn", b"%d" % turn)
    (tree / "file").chmod(0o640)
    (tree / "symlink").symlink_to("file")
    os.link(tree / "file", tree / "link")


def append(turn):
    with open(OWN / "log", "a" if turn % 1000 else "w") as log:
        print(time.time(), "an event", turn, file=log)


def run_script(turn):
    """Each run is a new process, which fills the daemon's bounded caches of callers early."""
    if subprocess.call(["sh", "-c", f"echo {turn} >{OWN}/script"], stderr=subprocess.DEVNULL):
        raise OSError("the script failed")


def browse(turn):
    (SHARED / f"missing{turn}").exists()
    for name in "@status", "@metrics", "counter@-1", "@10s/n1/number":
        (SHARED / name).read_bytes()
    for directory, _, names in os.walk(SHARED):
        for name in names:
            with contextlib.suppress(FileNotFoundError):
                Path(directory, name).read_bytes()


def etcd_call(path, **fields):
    connection = http.client.HTTPConnection("127.0.0.1", 2379, timeout=30)
    connection.request("POST", "/v3/" + path, json.dumps(fields))
    response = connection.getresponse()
    if response.status != 200:
        raise OSError(response.read())
    return response


def encode(text):
    return base64.b64encode(text.encode()).decode()


def etcd_register(turn):
    lease = json.load(etcd_call("lease/grant", TTL=5))["ID"]
    key = encode(f"services/{NAME}/{turn}")
    etcd_call("kv/put", key=key, value=encode("up"), lease=lease).read()
    etcd_call("kv/range", key=encode("services/"), range_end=encode("services0")).read()


def etcd_watch(turn):
    """Waits for an event of its own. A longer watch would make successes look rare, because a
    refusal takes no time."""
    key = encode(f"services/{NAME}/watched")
    request = {"key": encode("services/"), "range_end": encode("services0")}
    with etcd_call("watch", create_request=request) as responses:
        responses.readline()  # The watch has been created.
        etcd_call("kv/put", key=key, value=encode(str(turn))).read()
        if not any(key.encode() in response for response in responses):
            raise OSError("the watch has ended")


def administer(turn):
    """Changes the adopted directory in both ways, and runs the everyday commands."""
    save(SHARED / "app" / NAME, str(turn))
    Path("/etc/app", f"{NAME}.local").write_text(str(turn))
    for command in ("publish /etc/app --no-wait", f"log --limit 5 {NAME}", "status",
                    f"undo app/{NAME} --no-wait", "backup -"):
        status = subprocess.call(["tallyctl", *command.split()], stdout=subprocess.DEVNULL,
                                 stderr=subprocess.DEVNULL)
        if command == "status" and status == 1:  # The load's own edits make it "Degraded".
            status = 0
        counts[f"tallyctl {command.split()[0]}{' failed' if status else ''}"] += 1


def erase_secret(turn):
    """Cuts the history of one file. soak.py then searches the disks for the secret."""
    secret, file, neighbour = os.urandom(16).hex(), OWN / "secret", OWN / "public"
    for text in secret, "revoked":
        file.write_text(text)
        neighbour.write_text(f"{turn} {len(text)}")
    if subprocess.call(["tallyctl", "compact", "now", file], stdin=subprocess.DEVNULL,
                       stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL):
        raise OSError("the cut failed")
    with open(RESULTS / "erased", "a") as erased:
        print(secret, file=erased)
    with contextlib.suppress(OSError):
        assert (OWN / "secret@-1").read_text() != secret, "the secret can still be read"
    assert (OWN / "public@-1").read_text() == f"{turn} {len(secret)}"


def repeat(program, pause_s):
    for turn in itertools.count(1):
        if (RESULTS / "stop").exists():
            break
        try:
            program(turn)
            counts[program.__name__] += 1
        except (OSError, http.client.HTTPException):
            counts[program.__name__ + " failed"] += 1
        time.sleep(pause_s)


def exit_on_exception(failure):
    sys.excepthook(failure.exc_type, failure.exc_value, failure.exc_traceback)
    os._exit(1)


PAUSES_S = {browse: 2}
if sys.argv[2] == "member":
    PAUSES_S |= {edit: 0.2, read_fresh: 0.1, count_under_lock: 1, churn: 1, append: 0.2,
                 run_script: 0.5, etcd_register: 1, etcd_watch: 1, administer: 20,
                 erase_secret: 60}
threading.excepthook = exit_on_exception
threads = [threading.Thread(target=repeat, args=item) for item in PAUSES_S.items()]
for thread in threads:
    thread.start()
for thread in threads:
    thread.join()
print(json.dumps(counts))
