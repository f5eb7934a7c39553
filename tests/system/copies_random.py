"""Edits, pulls and publishes a copy at random, while processes are killed and the quorum is lost.

    copies_random.py TALLYCTL WORK commands|services SEED STEPS

test_copy_random.c runs the nodes in WORK. n1 and n2 edit and publish. n3 edits with
`--edits revert`, and all changes in the mount go through it. The mirror n4 never edits. With
"commands", the copy has one path and no service. With "services", it has two paths, each machine
runs `pull --follow`, and n1 and n2 have `--edits publish`. The rules are:

1. A local edit stays until its author replaces it, or it is in the history, in replaced/ or in
   reverted/. No local file is ever truncated.
2. A publish sends only its machine's edits. Without --force, it removes only what it had seen.
3. Outside an install, no machine has another author's change that its commands reject.
4. After a successful pull, only local edits differ from the shared tree, and `diff` lists them.
5. Outside an install, the mirror has a whole shared tree, which its COMMAND has loaded. It never
   returns to an older one.
6. Once bad changes and conflicts are removed, all machines converge. With services, edits then
   reach all machines without a command.
"""
import collections
import json
import os
import random
import sys
import time
from pathlib import Path

from copies_machine import LIMIT_S, Machine, Process, differences, read_tree, remove, texts, until

NAMES = ["a", "b", "c", "d", "d/x", "d/y", "d/e", "d/e/z", "d-x"]
# These names can have variants, so they never become directories.
VARIED = ["a", "b"]
# A file with one of these prefixes fails the test, COMMAND or the verification.
BAD = ["badtest-", "badload-", "badverify-"]


def bad_texts(tree):
    return {text for text in texts(tree) if "bad" in text}


def related(one, other):
    """Returns true if two names are equal, or one is below the other."""
    return Path(one).is_relative_to(other) or Path(other).is_relative_to(one)


class Model:
    def __init__(self, tallyctl, work, services, seed):
        self.random, self.work, self.services = random.Random(seed), work, services
        self.machines = [Machine(tallyctl, work, number) for number in (1, 2, 3, 4)]
        self.publishers, self.editors = self.machines[:2], self.machines[:3]
        self.reverter, self.mirror = self.machines[2:]
        self.tops = ["one", "two"] if services else ["one"]
        self.path = work / "etc/one"
        # Several paths are shared below the copy's name with their whole local paths.
        self.key = f"app{work}/etc" if services else "app"
        self.shared = self.reverter.mount / self.key
        self.history = {}  # The shared tree of each revision since the import.
        self.published = set()  # All texts in the history.
        self.mirrored = 0  # The oldest revision that the mirror may have.
        self.seconds = {}  # How long each command took the last time.
        self.trace, self.counts, self.serial = [], collections.Counter(), 0

    def set_up(self):
        self.work.chmod(0o755)
        (self.work / "etc").mkdir()
        for top in self.tops:
            (self.machines[0].etc / top).mkdir()
            (self.machines[0].etc / top / "a").write_text(f"first-{top}.")
        for machine in self.machines:
            edits = ("revert" if machine is self.reverter else
                     "publish" if self.services and machine in self.publishers else "keep")
            self.await_node(machine)
            status, said = self.run(machine, "adopt", *(self.work / "etc" / t for t in self.tops),
                                    "--name", "app" if self.services else "app/one", "--private",
                                    "--edits", edits, "--local", "--no-service",
                                    *machine.commands())
            assert status == 0, said
        self.first = self.newest = self.revision(self.reverter)
        self.history[self.first] = read_tree(self.shared)
        self.start_services()

    # --- processes ---

    def run(self, machine, *arguments, kill=False):
        """Runs tallyctl. With `kill`, it gets a signal during an install or at a random moment."""
        verb, began = arguments[0], time.monotonic()
        process = Process(machine, arguments)
        if kill:
            limits = [self.seconds.get(verb, 0)] + [LIMIT_S] * 2 * (verb == "pull")
            status, said = process.kill(self.random, self.random.choice(limits))
            self.counts["killed commands"] += status not in (0, 1)
            self.counts["unfinished installs"] += machine.is_installing()
        else:
            status, said = process.wait()
            self.seconds[verb] = time.monotonic() - began
            assert status in (0, 1) or "--timeout" in arguments, f"status {status}: {said}"
        if verb not in ("log", "diff"):
            self.trace.append(f"{machine.name}: {' '.join(map(str, arguments))}: {status}\n{said}")
        return status, said

    def start_services(self):
        for machine in self.machines:
            if self.services and not machine.service:
                service = machine.service = Process(machine, ["pull", self.path, "--follow"])
                until(lambda: "watching" in service.said(), f"{machine.name}'s service starts")
                self.trace.append(f"{machine.name}: the service has started")

    def stop_service(self, machine, within_seconds=0):
        if machine.service:
            status, said = machine.service.kill(self.random, within_seconds)
            self.counts["killed services"] += 1
            self.counts["unfinished installs"] += machine.is_installing()
            self.trace.append(f"{machine.name}: the service was killed: {status}\n{said}")
            machine.service = None

    def ask_for(self, request):
        """Has test_copy_random.c kill or start n2 and n3."""
        self.trace.append(request)
        (self.work / request).touch()
        until(lambda: not (self.work / request).exists(), f"{request} is done")

    def revision(self, machine):
        os.listdir(machine.mount)  # On a member, this is a linearizable read.
        status = (machine.mount / "@status").read_text()
        return int(status.split("\nrevision: ")[1].split()[0])

    def await_node(self, machine):
        revision = self.revision(self.reverter)
        until(lambda: self.revision(machine) >= revision, f"{machine.name} catches up")
        return revision

    # --- checks ---

    def read_history(self):
        """Reads the new revisions, and checks those that n1 or n2 has published."""
        newest = self.revision(self.reverter)
        if newest == self.newest:
            return
        _, log = self.run(self.reverter, "log", "--all", "--json", "--since", self.newest)
        authors = {change["revision"]: change["node"] for change in json.loads(log)}
        for revision in range(self.newest + 1, newest + 1):
            tree = read_tree(self.reverter.mount / f"@{revision}" / self.key)
            self.history[revision] = tree
            self.published |= texts(tree)
            for machine in self.machines:
                if machine is not self.reverter and authors[revision] == machine.name:
                    self.check_publish(machine, revision)
        self.newest = newest

    def check_publish(self, machine, revision):
        before, after = self.history[revision - 1], self.history[revision]
        what = f"revision {revision} of {machine.name}"
        self.counts["publishes"] += before != after
        foreign = texts(after) - texts(before) - machine.authored
        assert not foreign, f"{what} has sent {foreign}, which are not its edits"
        untouched = {name for name in differences(before, after)
                     if not any(related(name.split("##")[0], edit) for edit in machine.touched)}
        assert not untouched, f"{what} has changed {untouched}, which it had not edited"
        unseen = texts(before) - texts(after) - machine.seen
        assert not unseen or machine.forcing, f"{what} has removed {unseen}, which it had not seen"

    def check_machines(self):
        """Returns the machines that have the newest shared tree."""
        snapshots = {machine: machine.snapshot() for machine in self.machines}
        self.read_history()  # Afterwards, so that it has all that the snapshots can depend on.
        for machine, snapshot in snapshots.items():
            self.check_machine(machine, *snapshot)
        return {machine for machine, snapshot in snapshots.items() if not snapshot.installing
                and snapshot.tree == machine.view(self.history[self.newest])}

    def check_machine(self, machine, tree, installing, displaced, loaded):
        assert not machine.service or machine.service.popen.poll() is None, (
            f"the service of {machine.name} has exited")
        assert all(text.endswith(".") for text in texts(tree)), f"{machine.name}: truncated: {tree}"
        machine.unsaved -= self.published | displaced
        lost = machine.unsaved - texts(tree)
        assert not lost, f"{machine.name} has lost {lost}"
        if installing:
            return
        bad = bad_texts(tree) - machine.authored
        assert not bad, f"{machine.name} has kept the bad change {bad}"
        if machine is self.mirror:
            revisions = [revision for revision, shared in self.history.items()
                         if revision >= self.mirrored and machine.view(shared) == tree]
            assert revisions, f"the mirror has no shared tree since {self.mirrored}: {tree}"
            assert loaded == tree, f"the mirror has {tree}, but has loaded {loaded}"
            self.mirrored = revisions[0]

    def check_pull(self, machine, status, result, forced):
        """Checks a pull that has finished, on a machine whose service does not run."""
        self.read_history()
        shared = machine.view(self.history[result["revision"]])
        if forced or machine not in self.publishers:
            assert bool(status) == bool(bad_texts(shared)), f"{result} for {shared}"
        assert not machine.is_installing(), f"{machine.name} has not finished its install"
        if status:
            return
        edits = differences(read_tree(machine.etc), shared)
        allowed = machine.touched if machine in self.publishers and not forced else set()
        # A directory that the cluster has deleted stays as long as it holds a local edit.
        behind = {name for name in edits - allowed
                  if name in shared or not any(edit.startswith(name + "/") for edit in allowed)}
        assert not behind, f"{machine.name} has pulled, but differs in {behind}"
        _, said = self.run(machine, "diff", self.path, "--json")
        listed = {os.path.relpath(change["key"], self.work / "etc") for change in json.loads(said)}
        assert listed == edits, f"diff on {machine.name} lists {listed}, and not {edits}"
        machine.touched = edits

    # --- steps ---

    def change(self, root, name, kind, prefix):
        """Changes one name, creates the directories above it, and returns the new text."""
        path, self.serial = root / name, self.serial + 1
        text = f"{prefix}t{self.serial}."
        self.trace.append(f"{kind} {path} {text}")
        for parent in reversed(Path(name).parents[:-2]):
            if (root / parent).is_symlink() or not (root / parent).is_dir():
                remove(root / parent)
                (root / parent).mkdir()
        is_file = path.is_file() and not path.is_symlink()
        if kind != "mode" and not (kind == "file" and is_file):
            remove(path)
        if kind == "file":
            path.write_text(text)
        elif kind == "link":
            path.symlink_to(text)
        elif kind == "directory":
            path.mkdir()
        elif kind == "mode" and path.exists():
            path.chmod(self.random.choice([0o755, 0o750, 0o700]))
        return text

    def choose_change(self):
        """Returns a name, a kind of change, and a prefix for the text that may make it bad."""
        name = self.random.choice(NAMES)
        kinds = ["file"] * 4 + ["link", "remove", "mode"] + ["directory"] * (name not in VARIED)
        kind = self.random.choice(kinds)
        prefix = self.random.choice(BAD) if kind == "file" and self.random.random() < 0.1 else ""
        return f"{self.random.choice(self.tops)}/{name}", kind, prefix

    def edit(self, machine, name, kind, prefix):
        with machine.locked():
            before = read_tree(machine.etc)
            text = self.change(machine.etc, name, kind, prefix)
            after = read_tree(machine.etc)
        changed = differences(before, after)
        machine.seen |= texts(before) | texts(after)
        machine.touched |= changed
        machine.authored |= texts({name: after[name] for name in changed & after.keys()})
        machine.unsaved = (machine.unsaved - (texts(before) - texts(after))) | {text} & texts(after)
        return text

    def edit_locally(self):
        self.edit(self.random.choices(self.editors, [2, 2, 1])[0], *self.choose_change())

    def edit_in_mount(self, bad=False):
        name, kind, prefix = self.choose_change()
        if bad:
            kind, prefix = "file", self.random.choice(BAD)
        if Path(name).name in VARIED:
            name += self.random.choice(["", "##n2", "##n4"])
        try:
            self.change(self.shared, name, kind, prefix)
        except OSError:
            # Only a publish that has changed the same directory meanwhile is an excuse.
            published = self.counts["publishes"]
            self.read_history()
            if self.counts["publishes"] == published:
                raise

    def pull(self, machine=None, forced=False, kill_rate=0.3):
        machine = machine or self.random.choice(self.machines)
        kill = self.random.random() < kill_rate
        revision = self.await_node(machine)
        with machine.locked():
            machine.age_files()
        status, said = self.run(machine, "pull", self.path, "--json", *["--force"] * forced,
                                kill=kill)
        if kill and self.random.random() < 0.5:
            assert self.run(machine, "pull", self.path, "--repair")[0] == 0
        if not kill and not machine.service:
            result = json.loads(said.splitlines()[-1])
            assert result["revision"] >= revision, f"{result} is older than revision {revision}"
            self.check_pull(machine, status, result, forced)
        return status

    def pull_with_force(self):
        self.pull(self.random.choice(self.publishers), forced=True)

    def publish(self):
        machine, kill = self.random.choice(self.publishers), self.random.random() < 0.3
        options = self.random.choice([[], ["--yes"], ["--yes"], ["--yes", "--force"]])
        if self.random.random() < 0.5:
            self.edit(machine, *self.choose_change())
        machine.forcing |= "--force" in options
        self.run(machine, "publish", self.path, "--no-wait", *options, kill=kill)
        self.read_history()
        machine.forcing &= kill

    def undo(self):
        revision = self.random.randint(self.first, self.newest)
        if revision > self.first and self.random.random() < 0.5:
            self.run(self.reverter, "undo", revision, "--no-wait")
        else:
            self.run(self.reverter, "rollback", "./app", revision, "--no-wait")

    def remove_bad_changes(self):
        self.trace.append("remove the bad changes")
        self.read_history()
        for name, entry in self.history[self.newest].items():
            if "bad" in (entry.text or ""):
                remove(self.shared / name)

    def pull_bad_change(self):
        """Uses the machines that no conflict holds back. The second pull may follow a kill."""
        self.edit_in_mount(bad=True)
        machine = self.random.choice([self.reverter, self.mirror, self.mirror])
        self.pull(machine, kill_rate=0.6)
        self.check_machines()
        self.pull(machine, kill_rate=0)
        self.remove_bad_changes()

    def kill_service(self):
        self.edit_in_mount()
        self.stop_service(self.random.choice(self.machines), within_seconds=3)

    def outage(self):
        self.counts["outages"] += 1
        self.ask_for("kill-majority")
        for command in ("publish", "pull"):
            self.run(self.machines[0], command, self.path, "--timeout", "1s")
        self.ask_for("start-majority")

    def converge(self):
        """Discards bad changes and the edits of n1 and n2. Services must do the rest."""
        for machine in self.publishers:
            self.stop_service(machine)
            # A publish that was killed may still be on its way. This write commits after it.
            (machine.mount / "barrier").write_text("x")
        self.remove_bad_changes()
        for machine in self.publishers if self.services else self.machines:
            machine.forcing = False
            assert self.pull(machine, forced=machine in self.publishers, kill_rate=0) == 0
        self.start_services()
        # If a local edit of n3 has broken a change, its service tries again only after a minute.
        until(lambda: self.check_machines() == set(self.machines), "all machines are in sync",
              LIMIT_S + 60)

    def publish_automatically(self):
        """Edits a file on each member, and waits for the services, through a kill or an outage."""
        self.converge()
        self.counts["automatic rounds"] += 1
        conflict, tree = self.counts["automatic rounds"] % 2, self.history[self.newest]

        def choose_file(top):
            # No directory is replaced, because a service refuses to delete most of the files.
            names = [f"{top}/{name}" for name in NAMES]
            return self.random.choice([n for n in names if n not in tree or tree[n].text])
        first, second = map(choose_file, self.random.sample(self.tops, 2))
        names = [first, first if conflict else second, second]
        edits = [self.edit(machine, name, "file", "") for machine, name in zip(self.editors, names)]
        if self.random.random() < 0.3:
            self.outage()
        else:
            self.stop_service(self.random.choice(self.machines), within_seconds=5)
            self.start_services()

        def has_spread():
            in_sync = len(self.check_machines())
            published = len(self.published & set(edits[:2]))
            # One machine loses a conflict, unless its edit goes to a variant.
            refused = conflict and any("nothing was published" in machine.service.said()
                                       for machine in self.publishers)
            return (published, in_sync) == ((1, 3) if refused else (2, 4))
        until(has_spread, f"the services have published {edits[:2]} and reverted {edits[2]}")

    def play(self, count):
        steps = {self.edit_locally: 22, self.edit_in_mount: 12, self.pull: 32,
                 self.pull_with_force: 6, self.publish: 15, self.undo: 3,
                 self.pull_bad_change: 5, self.remove_bad_changes: 2}
        if self.services:
            steps |= {self.pull: 12, self.kill_service: 5, self.start_services: 6}
        self.set_up()
        for number in range(1, count + 1):
            self.random.choices(list(steps), steps.values())[0]()
            if number % 100 == 20:
                self.outage()
            if self.services and number % 30 == 0:
                self.publish_automatically()
            self.check_machines()
            self.counts["steps"] += 1
        self.converge()


def main():
    tallyctl, work, mode, seed, steps = sys.argv[1:]
    os.umask(0o022)
    model = Model(os.path.abspath(tallyctl), Path(work).resolve(), mode == "services", int(seed))
    try:
        model.play(int(steps))
    except Exception:
        logs = [f"the service of {machine.name}:\n{machine.service.said()[-3000:]}"
                for machine in model.machines if machine.service]
        print("\n".join(line.rstrip() for line in model.trace[-60:] + logs).replace(work, ""))
        raise
    finally:
        print(f"# note: {mode}:", ", ".join(f"{count} {what}" for what, count in
                                            sorted(model.counts.items())), flush=True)
        for machine in model.machines:
            model.stop_service(machine)


if __name__ == "__main__":
    main()
