"""Runs a year in the life of three members and five mirrors, with the commands of the documents.

The machines are fresh Debian systems with systemd, dpkg and nginx. After each step, every nginx
must serve the right pages, and doctor must find no fault. See tests/system/README.md.
"""
import json
import re
import shutil
import sys
import textwrap
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from machines import HERE, Machine, isolate

WORK, TREE, CGROUP = Path(sys.argv[1]), sys.argv[2], sys.argv[3]
DOCS = HERE.parents[1] / "docs"
KEY = "/etc/tallyfs/shared.key"
members, mirrors = {}, {}  # the machines that run, by their numbers


def example(document, first_words):
    """Returns the line of a document that begins with these words, and the indented ones below."""
    text = (DOCS / document).read_text()
    block = re.search(f"^(    )?{first_words}.*\n(    .*\n)*", text, re.M)
    return textwrap.dedent(block[0])


def everybody():
    return [*members.values(), *mirrors.values()]


def member():
    return next(iter(members.values()))


def at_once(action, things):
    with ThreadPoolExecutor(16) as pool:
        return list(pool.map(action, things))


def install(machine):
    machine.run("apt-get install -y ./tallyfs_*.deb nginx rsync openssl")
    return machine


def boot(*numbers):
    new = [Machine(i, "", WORK, TREE, CGROUP) for i in numbers]
    return dict(zip(numbers, at_once(install, new)))


def disk_of(machine):
    """Turns a machine off, and returns a tree from which any number of machines can boot."""
    machine.power_off()
    return f"{machine.disk}/upper:{TREE}"


def token(options=""):
    return member().run("tallyctl token " + options).splitlines()[-1]


def mirror_token():
    return token("--mirror web --only nginx --only web")


def set_up_nginx(machine):
    """Port 8080 comes from the copy of a directory, and port 8081 from that of a package's file."""
    adopt = example("adopt.md", "tallyctl adopt /etc/nginx$")
    rolling = " --rolling" if machine in members.values() else ""
    for path, options in ("conf.d", "nginx" + rolling), ("nginx.conf", "web/nginx.conf"):
        # The first pass reports the package's own files as a conflict.
        machine.attempt(adopt.replace("/etc/nginx", f"/etc/nginx/{path} --name {options}"))
        machine.run(f"tallyctl pull /etc/nginx/{path} --force")


def change_pages(word):
    member().run(f"sed -i 's/return 200 [a-z]*;/return 200 {word};/' "
                 "/etc/shared/nginx/site.conf /etc/shared/web/nginx.conf")


def serves(word, machines):
    for machine in machines:
        machine.until(f"curl -fsS 127.0.0.1:8080 127.0.0.1:8081 | grep -x {word}{word}")


def all_is_well(word):
    """A new change reaches every nginx, and each machine is known and has no fault."""
    change_pages(word)
    serves(word, everybody())
    # A pass locks its copy until nginx has survived the reload by three seconds. If the next step
    # stopped nginx or the machine before that, the pass would fail, and stop the rollout.
    at_once(lambda machine: machine.until(
        "for copy in /var/lib/tallyctl/etc-nginx*/; do flock -n $copy true || exit; done"),
        everybody())
    count = len(mirrors)
    member().until(f"tallyctl status | tee /dev/stderr | grep '^{count} mirrors: {count} current'")
    at_once(lambda machine: machine.until("tallyctl doctor"), everybody())


def remedy(machine, words):
    """Waits until doctor reports these words, and returns the commands that it proposes."""
    machine.until(f"tallyctl doctor | tee /dev/stderr | grep -qF '{words}'")
    findings = json.loads(machine.attempt("tallyctl doctor --json")[1])["findings"]
    return re.findall("`(.*?)`", next(f["remedy"] for f in findings if words in f["message"]))


def set_up():
    members.update(boot(1, 2, 3))
    join = member().run("tallyctl init /etc/shared").splitlines()[-1]
    server = "server { listen %d; return 200 first; }"
    member().run(f"""echo '{server % 8080}' >/etc/nginx/conf.d/site.conf
                     mkdir /etc/shared/web
                     sed 's/^http {{/& {server % 8081}/' /etc/nginx/nginx.conf """
                 ">/etc/shared/web/nginx.conf")
    set_up_nginx(member())
    for i in 2, 3:
        members[i].run(join + " --like n1 --yes")
    mirrors.update(boot(4, 5, 6, 7, 8))
    join = mirror_token()
    at_once(lambda machine: machine.run(join), mirrors.values())
    at_once(set_up_nginx, mirrors.values())
    serves("first", everybody())


def update_packages_on_all_at_once():
    at_once(lambda machine: machine.run(
        "apt-get install -y --reinstall ./tallyfs_*.deb nginx nginx-common"), everybody())
    for machine in everybody():
        machine.run("systemctl restart tallyfs@shared; tallyctl status --health")


def purge_nginx():
    for machine in members[2], mirrors[4]:
        machine.run("apt-get purge -y nginx nginx-common")
        member().prints("ls /etc/shared/nginx", "site.conf")
        set_up_nginx(install(machine))


def mend_a_stopped_node():
    machine = members[3]
    machine.run("systemctl stop tallyfs-keeper@shared; chattr -i /etc/shared; rmdir /etc/shared")
    machine.run(remedy(machine, "the mount point /etc/shared is missing")[0])
    start, show_log = remedy(machine, "not run")
    assert "signal 15" in machine.run(show_log)
    machine.run(start)


def stop_a_bad_change():
    def count(words):
        return sum(words in machine.run("journalctl -t tallyfs-copy --since " + began)
                   for machine in members.values())

    all_is_well("good")
    began = member().run("date +@%s.%N")
    members[3].run("sed -i s/return/retrun/ /etc/shared/nginx/site.conf")
    for machine in members.values():
        machine.until(f"journalctl -t tallyfs-copy --since {began} | "
                      "grep -e retrun -e 'lease revoke'")
    assert (count("retrun"), count("lease revoke")) == (1, 2)
    serves("good", everybody())
    member().run("tallyctl undo /etc/shared/nginx")


def clone_a_mirror():
    disk = disk_of(mirrors.pop(8))
    change_pages("meanwhile")
    for i in 8, 9:
        mirrors[i] = Machine(i, "", WORK, disk, CGROUP)
    # Under a new name, a copy waits for the operator.
    mirrors[9].until("journalctl -t tallyfs-copy | grep 'held back by a conflict'")
    set_up_nginx(mirrors[9])
    serves("meanwhile", everybody())
    all_is_well("cloned")
    mirrors.pop(9).power_off()
    forget = remedy(member(), "the mirror n9 (web) is missing")[1]
    member().run("cp -a /etc/shared/web /run/web; echo '#' >>/run/web/nginx.conf")
    status, out = member().attempt("tallyctl publish /run/web --to /etc/shared/web --wait")
    assert status == 4 and "n9" in out, out
    member().run(forget)


def replace_all_members():
    """n1 dies, and the others leave. The mirror n7 is off all that time."""
    disk = disk_of(mirrors.pop(7))
    new = boot(11, 12, 13)
    members.pop(1).power_off()
    join = remedy(member(), "n1")[0]
    new[11].run(join.replace("tallyctl join - <<< TOKEN", token("--once")) + " --yes")
    members[11] = new[11]
    for old in 2, 3:
        new[old + 10].run(token("--once") + f" --like n{old} --yes")
        members[old + 10] = new[old + 10]
        members[old].run("tallyctl leave")
        members.pop(old).power_off()
    remedy(member(), "the mirror n7 (web) is missing")
    mirrors[7] = Machine(7, "", WORK, disk, CGROUP)
    mirrors[7].until("tallyctl doctor | tee /dev/stderr | grep -q 'tallyctl token --mirror LABEL'")
    mirrors[7].run(mirror_token())


def renew_certificates():
    machine, make = member(), example("etcd.md", "NAMES=")
    issue = "mkdir -p /etc/tallyfs/tls; cd /etc/tallyfs/tls\n"
    machine.run(issue + make.replace("-days 3650", "-days 20"))
    machine.run("sed -i '/^OPTIONS=/s|secret=|etcd=127.0.0.1:2379,etcd_tls=/etc/tallyfs/tls,&|' "
                "/etc/tallyfs/shared.conf; systemctl restart tallyfs@shared")
    daemon = machine.run("cat /var/lib/tallyfs/lock")
    machine.until("tallyctl doctor | tee /dev/stderr | grep -E '^warning +tls'")
    machine.run(issue + make)
    machine.until("cd /etc/tallyfs/tls; curl -fsS --cacert ca.crt --cert client.crt "
                  "--key client.key https://127.0.0.1:2379/version")
    machine.until("tallyctl doctor | tee /dev/stderr | grep -E '^ok +tls'")
    machine.prints("cat /var/lib/tallyfs/lock", daemon)


def renew_the_key():
    def step(command, number):
        for machine in members.values():
            machine.run(f"{command} {KEY}; systemctl reload tallyfs@shared")
            machine.until(f"[ $(journalctl -t tallyfs | grep -c 'key.* reloaded') = {number} ]")

    step("echo %s >>" % member().run("head -c 32 /dev/urandom | base64"), 1)
    step("sed -i '1{h;d};2G'", 2)
    join = mirror_token()
    at_once(lambda machine: machine.run(join), mirrors.values())
    member().until("[ $(tallyctl mirror list | grep -c ' ok$') = 5 ]")
    step("sed -i 2d", 3)


def lose_all_members():
    all_is_well("saved")
    member().run("systemctl start tallyfs-backup@shared")
    backup, = member().file("/var/backups/tallyfs/shared").iterdir()
    shutil.copy(backup, WORK / "backup")
    all_is_well("lost")
    for i in list(members):
        members.pop(i).power_off()
    for machine in mirrors.values():
        machine.until("! tallyctl doctor")
    serves("lost", mirrors.values())

    members.update(boot(21, 22, 23))
    shutil.copy(WORK / "backup", member().file("/var/backups/tallyfs.snap"))
    join = member().run(example("operate.md", "tallyctl init /etc/shared --from"))
    member().run("tallyctl join --like n11 --yes")
    for i in 22, 23:
        members[i].run(join.splitlines()[-1] + " --like n11 --yes")
    remedy(member(), "the mirror n4 (web) is missing")
    join = mirror_token()
    at_once(lambda machine: machine.run(join), mirrors.values())
    serves("lost", mirrors.values())  # A restore erases no newer copy unasked.
    at_once(set_up_nginx, mirrors.values())
    serves("saved", everybody())


isolate(WORK)
try:
    for step in (set_up, update_packages_on_all_at_once, purge_nginx, mend_a_stopped_node,
                 stop_a_bad_change, clone_a_mirror, replace_all_members,
                 renew_certificates, renew_the_key, lose_all_members):
        began = time.monotonic()
        step()
        all_is_well(step.__name__.replace("_", ""))
        print(f"passed in {time.monotonic() - began:4.1f} s: {step.__name__.replace('_', ' ')}",
              flush=True)
except BaseException:
    for machine in everybody():
        print(f"--- the log of {machine.name}", machine.attempt("journalctl | tail -n 20")[1],
              sep="\n")
    raise
