"""Runs docs/examples/playbook.yml on Debian machines with systemd and nginx, for deployments.py."""
import json
import os
import platform
import re
import subprocess
from pathlib import Path

from machines import HERE, Machine, shell
from recipes import PRELUDE, install

PLAYBOOK = HERE.parents[1] / "docs/examples/playbook.yml"
PACKAGES = "systemd-sysv dbus mount procps iproute2 fuse3 curl nginx python3 git"
NEW = "-e tallyfs_new=true"
# This wrapper records each token, so that the test can search the logs for it.
TALLYCTL = """#!/bin/bash
set -o pipefail
case $1 in init | token) ;; *) exec /usr/local/bin/tallyctl "$@" ;; esac
/usr/local/bin/tallyctl "$@" | tee -a /run/tokens
"""
# This stand-in for ssh gets the host and the command as its last two arguments.
SSH = """#!/bin/sh
shift $(($# - 2))
exec nsenter -t "$1" -m -u -i -n -p env -i PATH=/opt:/usr/sbin:/usr/bin HOME=/root sh -c "$2"
"""


def bootstrap(cache):
    """Returns a system of this machine's Debian release, which may be in the cache already."""
    suite = platform.freedesktop_os_release()["VERSION_CODENAME"]
    tree = Path(cache, "ansible-" + suite).resolve()
    if not (tree / "etc/mtab").is_symlink():
        shell('mkdir -p "$1"; shift; "$@"', cache, HERE / "bootstrap.sh", suite, tree, PACKAGES)
    return str(tree)


class Site:
    """The machines, their git server, and Ansible."""

    def __init__(self, machines, work, build, tree):
        self.n, self.work, self.layers = machines, work, f"{work}/tallyfs:{tree}"
        self.options, self.tokens = "handover", set()
        install(work / "tallyfs", build, tree)
        shell("""mkdir cgroup tallyfs/opt; mount -t cgroup2 cgroup2 cgroup
                 printf %s "$2" >ssh; printf %s "$3" >tallyfs/opt/tallyctl
                 chmod +x ssh tallyfs/opt/tallyctl
                 ip link set switch address 02:00:00:00:00:01
                 ip address add 10.0.0.254/24 dev switch
                 cp -a "$1/etc/nginx" nginx; git init -q -b main nginx
                 git daemon --detach --export-all --base-path="$PWD" """, tree, SSH, TALLYCTL)
        os.environ.update(ANSIBLE_SSH_EXECUTABLE=f"{work}/ssh", ANSIBLE_PIPELINING="1",
                          ANSIBLE_PYTHON_INTERPRETER="/usr/bin/python3",
                          ANSIBLE_REMOTE_TEMP="/run/ansible", ANSIBLE_REMOTE_USER="root",
                          LC_ALL="C.UTF-8")

    def boot_fresh(self, name):
        if name in self.n:
            self.n[name].power_off()
        self.n[name] = Machine(int(name[1]), PRELUDE, self.work, self.layers, self.work / "cgroup")

    def commit(self, subject, directive):
        Path("nginx/sites-available/default").write_text(f"server {{ listen 80; {directive}; }}\n")
        shell('cd nginx; git add .; git -c user.name=A -c user.email=a@example.org commit -qm "$1" '
              '-m "The body."', subject)

    def play(self, arguments):
        """Returns the exit status, the hosts that changed, and the output."""
        Path("hosts").write_text("[tallyfs]\n" + "".join(
            f"{name} ansible_host={machine.pid} tallyfs_address={machine.address} "
            f"tallyfs_options={self.options} nginx_repo=git://10.0.0.254/nginx\n"
            for name, machine in self.n.items()))
        result = subprocess.run(["ansible-playbook", "-vvv", "-i", "hosts", PLAYBOOK,
                                 *arguments.split()], stdin=subprocess.DEVNULL, text=True,
                                stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=300)
        logs = result.stdout + "".join(self.everywhere("journalctl -o export | tr -cd ' -~'"))
        for text in self.everywhere("touch /run/tokens; cat /run/tokens"):
            self.tokens.update(re.findall(r"[\w-]{40,}", text))
        assert not any(token in logs for token in self.tokens), "a token was logged"
        changed = re.findall(r"^(n\d) +: ok=\d+ +changed=[1-9]", result.stdout, re.M)
        return result.returncode, " ".join(changed), re.sub(r"(?m)^<.*\n", "", result.stdout)

    def everywhere(self, script):
        return [machine.run(script) for machine in self.n.values()]

    def state(self):
        return self.everywhere("""pgrep 'nginx|tallyfs'; [ -e /etc/tallyfs ] || exit 0
            find /etc/tallyfs /etc/nginx -type f | sort | xargs cat | cksum
            grep ^revision: /etc/shared/@status; tallyctl token list | cut -d' ' -f1""")

    def reports(self, hosts, arguments):
        status, changed, output = self.play(arguments)
        assert (status, changed) == (0, hosts), f"{output}\nexpected changes on: {hosts}"

    def only_reports(self, hosts, arguments):
        before = self.state()
        self.reports(hosts, arguments)
        assert self.state() == before, f"a run with '{arguments}' has changed a machine"

    def changes(self, hosts, arguments=""):
        self.only_reports(hosts, arguments + " --check")
        self.reports(hosts, arguments)

    def fails(self, words, arguments=""):
        status, _, output = self.play(arguments)
        assert status != 0 and words in output, output

    def serves(self, text):
        for machine in self.n.values():
            machine.prints("curl -fsS http://127.0.0.1", text)


def builds_a_pair_that_serves_the_repository(site):
    site.boot_fresh("n1")
    site.boot_fresh("n2")
    site.commit("Serve green", "return 200 green")
    site.fails("No host is known")
    site.everywhere("[ ! -e /etc/tallyfs ]")
    site.changes("n1 n2", NEW)
    site.serves("green")
    assert len(site.tokens) == 2, "the test has missed a token"


def second_run_changes_nothing(site):
    site.only_reports("", NEW + " --check")
    site.only_reports("", NEW)


def deploys_a_commit_with_its_subject_as_the_message(site):
    subject = """Don't serve "green" from $HOME, {{ mount }} or `pwd`"""
    site.commit(subject, "return 200 blue")
    site.changes("n1")
    site.serves("blue")
    log = site.n["n2"].run("tallyctl log --limit 1 --json /etc/shared/nginx")
    assert json.dumps(subject) in log, log
    site.everywhere("[ ! -e /etc/nginx/.git ]; [ ! -e /etc/shared/nginx/.git ]")


def broken_commit_fails_each_run_until_it_is_fixed(site):
    site.commit("Serve red", "retrun 200 red")
    site.fails("unknown directive")
    site.fails("unknown directive")
    site.serves("blue")
    site.commit("Fix the typo", "return 200 red")
    site.reports("n1", "")
    site.serves("red")


def replaces_half_of_a_pair_only_when_told_that_it_is_down(site):
    site.n["n1"].run("echo hello >/etc/shared/motd")
    site.boot_fresh("n1")
    site.fails("No host is known", "--limit n1")
    site.fails("No host is known", "--limit n1 " + NEW)
    site.fails("tallyctl member down n1", NEW)
    site.n["n1"].run("[ ! -e /etc/tallyfs ]")
    site.reports("n1", "-e tallyfs_down=n1 --check")
    site.reports("n1", "-e tallyfs_down=n1")
    site.serves("red")
    site.n["n1"].prints("cat /etc/shared/motd", "hello")
    site.only_reports("", "-e tallyfs_down=n1")


def replacement_follows_the_next_commit(site):
    site.commit("Serve white", "return 200 white")
    site.reports("n1", "")
    site.serves("white")
    site.n["n2"].until("tallyctl status")


def applies_a_new_option_and_adds_a_host(site):
    site.boot_fresh("n3")
    site.options += ",retain=3d"
    site.changes("n1 n2 n3")
    site.everywhere("grep retain=3d /etc/tallyfs/shared.conf")
    site.serves("white")


def replaces_one_of_three_without_creating_a_cluster(site):
    site.boot_fresh("n1")
    site.reports("n1", NEW)
    site.n["n1"].prints("cat /etc/shared/motd", "hello")
    site.serves("white")


def broken_commit_does_not_block_its_fix_while_a_host_is_replaced(site):
    site.commit("Serve black", "retrun 200 black")
    site.fails("unknown directive")
    site.boot_fresh("n3")
    site.commit("Fix the typo", "return 200 black")
    site.fails("tallyctl join --yes")
    for name in "n1", "n2":
        site.n[name].until("curl -fsS http://127.0.0.1 | grep -x black")
    site.reports("n3", "")
    site.serves("black")
    site.only_reports("", "")


def check(machines, work, build, tree):
    site = Site(machines, work, build, tree)
    for step in (builds_a_pair_that_serves_the_repository,
                 second_run_changes_nothing,
                 deploys_a_commit_with_its_subject_as_the_message,
                 broken_commit_fails_each_run_until_it_is_fixed,
                 replaces_half_of_a_pair_only_when_told_that_it_is_down,
                 replacement_follows_the_next_commit,
                 applies_a_new_option_and_adds_a_host,
                 replaces_one_of_three_without_creating_a_cluster,
                 broken_commit_does_not_block_its_fix_while_a_host_is_replaced):
        step(site)
        print(" ", step.__name__.replace("_", " "), flush=True)
