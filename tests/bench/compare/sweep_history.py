"""The sweep's part about history: tallyctl against git, on the same commits.

Our figure is the processor time of tallyctl and all three members. git's repository is packed."""
import random
import re
import subprocess
import time
from statistics import median

from cluster import BUILD, Cluster, Unmeasured, run
from fleet import process_cpu_ms
from pairs import PAIRS, in_turns, verdict
from runner import scaled
from sweep import ROWS, client_cpu_ms

GIT = ["git", "-c", "user.name=a", "-c", "user.email=a@example.org"]
NEEDLE = "db1.example.org"
# A title, the number of files, the numbers of lines to choose from, and the number of saves.
HISTORIES = (("small", 20, (10, 30, 100), 60),
             ("large", 1500, (10, 30, 100, 400), 4000),
             ("100 KB", 1, (3700,), 300))


def write_history(cluster, work, name, files_count, line_counts, saves):
    """Makes the same changes in the directory `name` of the cluster, and in a git repository.

    The members take turns, so each edit is a save. Returns the first revision, and the file that
    has changed most."""
    chance, stream = random.Random(1), []

    def line():
        return b"option%d = value %x\n" % (chance.randrange(999), chance.getrandbits(40))

    def commit(keys, message):
        stream.append(b"commit refs/heads/main\ncommitter a <a@example.org> %d +0000\ndata %d\n%s\n"
                      % (10**9 + len(stream), len(message), message.encode()))
        for key in keys:
            content = b"".join(files[key])
            stream.append(b"M 644 inline %s\ndata %d\n%s\n" % (key.encode(), len(content), content))

    files = {f"d{i // 25}/f{i}.conf": [line() for _ in range(chance.choice(line_counts))]
             for i in range(files_count)}
    keys, source = list(files), work / f"{name}.first"
    for key in keys:
        (source / key).parent.mkdir(parents=True, exist_ok=True)
        (source / key).write_bytes(b"".join(files[key]))
    cluster.tallyctl("publish", source, "--to", name, "-m", "ticket 1")
    first = cluster.leader.status()["revision"]
    commit(keys, "ticket 1")
    for i in range(saves):
        key = chance.choice(keys) if i % 4 else keys[0]
        new = line() if i % 50 else f"server {NEEDLE}\n".encode()
        files[key][chance.randrange(len(files[key]))] = new
        (cluster.nodes[i % 3].mount / name / key).write_bytes(b"".join(files[key]))
        commit([key], f"edit {i}")
    run(*GIT, "init", "-q", "-b", "main", work / name)
    run(*GIT, "fast-import", "--quiet", cwd=work / name, input=b"".join(stream).decode())
    run(*GIT, "gc", "-q", cwd=work / name)
    run(*GIT, "reset", "-q", "--hard", cwd=work / name)
    return first, keys[0]


def rows(name, first, busiest, saves):
    """Returns the title of each row, tallyctl's commands, and git's. The last two rows write."""
    file, start = f"{name}/{busiest}", f"main~{saves}"
    return (("log", f"log {name}", "log --name-status"),
            ("log of a file", f"log {file} --since 1", f"log -- {busiest}"),
            ("log --grep", f"log {name} --grep ticket", "log --grep ticket"),
            ("log --user", f"log {name} --user nobody", "log --author nobody"),
            ("log -S", f"log {name} -S {NEEDLE}", f"log -S {NEEDLE}"),
            ("log -p", f"log {name} -p", "log -p"),
            ("blame", f"blame {file}", f"blame main {busiest}"),
            ("diff", f"diff {first} {name}", f"diff {start} main"),
            ("export", f"export {name}", "fast-export main"),
            ("undo", f"undo {name} --no-wait", "revert --no-edit HEAD"),
            ("rollback, undo", f"rollback {name} {first} --no-wait; undo {name} --no-wait",
             f"restore -SW -s {start} .; commit -qm rollback; revert --no-edit HEAD"))


def cost(side, _):
    """Returns the processor time and the elapsed time of a side's commands, in milliseconds."""
    program, commands, directory, servers = side

    def clocks():
        return client_cpu_ms() + sum(map(process_cpu_ms, servers)), 1000 * time.monotonic()

    before = clocks()
    for command in commands.split(";"):
        done = subprocess.run([*program, *command.split()], cwd=directory, stdin=subprocess.DEVNULL,
                              stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)
        if done.returncode != 0:
            raise Unmeasured(f"{command}: status {done.returncode}: {done.stderr[-500:]}")
    return [end - start for start, end in zip(before, clocks())]


def sweep_history(work):
    print(f"{'':<44}{'processor time, ms':>28}{'elapsed, ms':>19}")
    with Cluster(BUILD) as cluster:
        for size, files_count, line_counts, saves in HISTORIES:
            name, saves = re.sub(r"\W", "", f"etc{size}"), scaled(saves)
            first, busiest = write_history(cluster, work, name, files_count, line_counts, saves)
            time.sleep(1.5)  # The last save ends, and the members store it.
            tallyctl = [BUILD / "tallyctl", "--endpoints", cluster.follower().data]
            servers = [node.process for node in cluster.nodes]
            for what, our_commands, git_commands in rows(name, first, busiest, saves):
                if not ROWS.search(title := f"{what}, {size}"):
                    continue
                peer, ours = in_turns({"git": (GIT, git_commands, work / name, []),
                                       "tallyfs": (tallyctl, our_commands, work, servers)},
                                      cost, PAIRS).values()
                cpu, elapsed = ([median(figures[i] for figures in runs) for runs in (ours, peer)]
                                for i in (0, 1))
                verdict(f"{title:<38} {cpu[0]:8.1f} {'git':>7} {cpu[1]:8.1f}"
                        f" {elapsed[0]:9.1f} {elapsed[1]:8.1f}",
                        median(a[0] / b[0] for a, b in zip(peer, ours)), ">= 2")
