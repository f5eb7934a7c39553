"""Tests that generated variants of a node's file mean the same to systemd, to the service script
and to tallyctl, or that tallyctl refuses them before it stops the node.

The machine is a fresh Debian system with systemd. SEED=n selects other variants.
"""
import os
import random
import sys
from pathlib import Path

from machines import Machine, isolate

WORK, TREE, CGROUP = Path(sys.argv[1]), sys.argv[2], sys.argv[3]
FILE, VARIANTS = "/etc/tallyfs/shared.conf", 30
PID = "systemctl show -P MainPID tallyfs@shared"
# Each mistake is a function of the file's text.
MISTAKES = (
    lambda text: text + "export OPTIONS=ro\n",
    lambda text: text + "options=ro\n",
    lambda text: text + "DATA=/var/lib/tallyfs # the data\n",
    lambda text: text + "DATA=~/data\n",
    lambda text: text + "OPTIONS='ro\n",
    lambda text: text + "noexec\n",
    lambda text: "# C:\\\n" + text,
    lambda text: "\ufeffKEEP=3\n" + text,
)
rand = random.Random(int(os.environ.get("SEED", 1)))


def blank():
    return rand.choice(("", "", " ", "\t", "  "))


def variant(settings):
    """Writes the settings as a person or another editor might."""
    end = rand.choice(("\n", "\r\n"))
    lines = [rand.choice(("# the node", "\ufeff# the node", "; DATA=/old", "DATA=/overridden"))]
    for name, value in rand.sample(sorted(settings.items()), len(settings)):
        quote = rand.choice(("", "'", '"'))
        if name == "OPTIONS":
            broken = "," + end if quote else ",\\\n" if end == "\n" else ","
            value = value.replace(",", rand.choice((",", ", ", broken)) + blank())
            value = value.replace("history=off", rand.choice(("history=off", "History = Off")))
        else:
            value = value.replace("/", rand.choice(("/", "//", "/./"))) + rand.choice(("", "/"))
        lines += [f"{blank()}{name}{blank()}={blank()}{quote}{value}{quote}{blank()}", blank()]
    return end.join(lines)


def assert_unchanged_node():
    """The node has its data, its mount point and its options."""
    n1.prints("cat /etc/shared/marker", "kept")
    n1.fails("cat /etc/shared/marker@-1", "Permission denied")  # history=off


isolate(WORK)
n1 = Machine(1, "", WORK, TREE, CGROUP)
n1.run("command -v tallyctl || apt-get install -y ./tallyfs_*.deb")
n1.run("tallyctl init /etc/shared -o history=off && echo kept >/etc/shared/marker")
clean = dict(line.split("=", 1) for line in n1.run(f"grep ^[A-Z] {FILE}").splitlines())
for i in range(VARIANTS):
    text = variant(clean)
    n1.file(FILE).write_bytes(text.encode())
    n1.run("systemctl stop tallyfs-keeper@shared && systemctl start tallyfs@shared")
    assert_unchanged_node()
    n1.run(f"tallyctl init /etc/shared -o lock_ttl={20 + i}s")
    assert_unchanged_node()
    n1.prints(f"tr '\\0' '\\n' </proc/$({PID})/cmdline | tail -n 3", "\n".join(
        (clean["MOUNTPOINT"], "-o", f"keep_mount=30s,{clean['OPTIONS']},lock_ttl={20 + i}s")))
pid = n1.run(PID)
for mistake in MISTAKES:
    text = mistake(variant(clean) + "\n").encode()
    n1.file(FILE).write_bytes(text)
    for command in "init /etc/shared -o lock_ttl=5s", "join -o lock_ttl=5s", "leave --yes":
        n1.fails("tallyctl " + command, FILE + ": line ")
    assert n1.file(FILE).read_bytes() == text and n1.run(PID) == pid
print(f"passed: {VARIANTS} variants of the node's file, and {len(MISTAKES)} mistakes")
