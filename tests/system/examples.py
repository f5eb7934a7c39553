"""Follows the examples of the manual as they are written, and checks what they promise.

The machines are fresh Debian systems with systemd. See tests/system/README.md.
"""
import fcntl
import json
import os
import re
import shlex
import shutil
import signal
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import machines
from machines import HERE, Machine, isolate, shell
from pages import section

WORK, TREE, CGROUP = Path(sys.argv[1]), sys.argv[2], sys.argv[3]
machines.LIMIT_S = 300  # One block installs PostgreSQL.
BLOCK = r"^```\w+\n# (?:(/\S+) )?on ([^\n]*)\n(.*?)^```"
n = {}  # the machines that run, by their names
blocks = []  # the blocks of the current example that have not run yet


def at_once(action, things):
    with ThreadPoolExecutor() as pool:
        return list(pool.map(action, things))


def follow(count=1, token=""):
    """Runs or writes the next blocks of the example. Returns the last output."""
    out = None
    for _ in range(count):
        path, names, text = blocks.pop(0)
        for machine in (n[name] for name in names.split(", ")):
            if path:
                machine.run(f"mkdir -p $(dirname {path}); printf %s {shlex.quote(text)} >{path}")
            else:
                out = machine.run(text.replace("TOKEN", token))
    return out


def boot(*numbers):
    new = {f"n{i}": Machine(i, "", WORK, TREE, CGROUP) for i in numbers}
    n.update(new)
    at_once(lambda machine: machine.run("apt-get install -y ./tallyfs_*.deb"), new.values())


def set_up_a_cluster():
    boot(1, 2, 3)
    join = n["n1"].run("tallyctl init /etc/shared").splitlines()[-1]
    n["n2"].run(join)
    n["n3"].run(join)


def nginx():
    status = "curl -s -o /dev/null -w '%{http_code}' 127.0.0.1:8080"
    log = "journalctl -o cat -t tallyfs-copy"
    site = "/etc/nginx/conf.d/site.conf"

    def all_members(condition):
        for machine in members.values():
            machine.until(condition)

    set_up_a_cluster()
    members = dict(n)
    follow(5)
    all_members(f"[ $({status}) = 200 ]")

    follow()
    all_members(f"{log} | tee /dev/stderr | grep -E 'paused on all machines|lease revoke'")
    broken, = (name for name in members if "error: 404" in n[name].run(log))
    for name in members.keys() - {broken}:
        n[name].run(f"{log} | grep 'the run on {broken} failed'")
    all_members(f"grep /var/www/html {site} && [ $({status}) = 200 ]")

    assert "+    root /var/www/htlm;" in follow()
    all_members(f"cmp {site} /etc/shared/nginx/conf.d/site.conf")

    release = blocks[0]
    follow()
    boot(4)
    n["n4"].run(n["n1"].run("tallyctl token --mirror web --only released").splitlines()[-1])
    follow()
    n["n4"].until(f"[ $({status}) = 200 ]")
    n["n4"].prints("ls /etc/shared", "released")
    n["n1"].run("sed -i 's/listen 8080;/& expires 1h;/' /etc/shared/nginx/conf.d/site.conf")
    all_members("curl -fsSI 127.0.0.1:8080 | grep max-age=3600")
    n["n4"].fails("curl -fsSI 127.0.0.1:8080 | grep -c max-age", "0")
    blocks.append(release)
    assert "1 mirror is up to date" in follow()
    n["n4"].until("curl -fsSI 127.0.0.1:8080 | grep max-age=3600")


def everywhere(condition):
    for machine in n.values():
        machine.until(condition)


def rejected_on(names, words):
    """Waits until the table of `status` has these words in the rows of exactly these machines."""
    n["n1"].until(f"""[ "$(tallyctl status | tee /dev/stderr | grep -F '{words}' |
                          grep -ow 'n[12]' | sort -u | xargs)" = '{names}' ]""")


def sshd():
    def answers(machine, port=22):
        return f"ssh-keyscan -t ed25519 -p {port} {machine.address}"

    asks_for_password = ("ssh -o BatchMode=yes -o StrictHostKeyChecking=no $(hostname -I) 2>&1 | "
                         "grep -F 'denied (publickey,password)'")
    everywhere(asks_for_password)
    follow(2)
    for machine in n.values():
        machine.run(asks_for_password.replace(",password", ""))
    n["n1"].prints("find /etc/shared/ssh -name 'ssh_host*'", "")

    n["n1"].run("echo 'ListenAddress 10.0.0.1' >/etc/ssh/sshd_config.d/listen.conf")
    began = time.monotonic()
    n["n1"].fails("tallyctl publish /etc/ssh --wait", "n2")
    n["n1"].until(answers(n["n1"]))
    n["n1"].until(answers(n["n2"]))
    print(f"sshd answers on both machines {time.monotonic() - began:.1f} s after a bad publish")
    n["n1"].prints("ss -Hltn sport = 22 | awk '{ print $4 }'", "10.0.0.1:22")
    n["n2"].run("journalctl -u ssh | grep 'Cannot bind any address'")
    rejected_on("n2", "failed")
    n["n1"].run("cd /etc/shared/ssh/sshd_config.d; mv listen.conf 'listen.conf##n1'")
    everywhere("tallyctl doctor")
    n["n1"].run("grep ListenAddress /etc/ssh/sshd_config.d/listen.conf")


def stop_at_next_rename(machine, unit, directory):
    """Lets the kernel stop the unit's process as soon as it has renamed a file in the directory."""
    group = machine.run(f"systemctl show -P ControlGroup {unit}")
    pid = int(machine.file(f"/sys/fs/cgroup{group}/cgroup.procs").read_text())
    watch = os.open(machine.file(directory), os.O_RDONLY)
    fcntl.fcntl(watch, fcntl.F_SETOWN, pid)
    fcntl.fcntl(watch, fcntl.F_SETSIG, signal.SIGSTOP)
    fcntl.fcntl(watch, fcntl.F_NOTIFY, fcntl.DN_RENAME)
    return watch


def reset_during_an_install():
    def publish(ports, options=""):
        n["n1"].run("".join(f"echo Port {port} >{drop_ins}/port{i}.conf\n"
                            for i, port in enumerate(ports))
                    + "tallyctl publish /etc/ssh " + options)

    drop_ins = "/etc/ssh/sshd_config.d"
    listened = ("journalctl -o cat _SYSTEMD_INVOCATION_ID=$(systemctl show -P InvocationID ssh) | "
                "sed -n 's/^Server listening on 0.0.0.0 port //p' | tr -d . | sort | xargs")
    publish((2201, 2202, 2203), "--wait")
    watch = stop_at_next_rename(n["n2"], "tallyfs-copy@etc-ssh", drop_ins)
    publish((2211, 2212, 2213), "--no-wait")
    n["n2"].until(f"grep 2211 {drop_ins}/port0.conf")
    os.close(watch)
    n["n2"].prints(f"cat {drop_ins}/port?.conf | xargs", "Port 2211 Port 2202 Port 2203")

    # Without n1, there is no quorum that could bring the new files before the test has looked.
    n["n2"].power_off()
    n["n1"].power_off()
    n["n2"].power_on()
    n["n2"].until(f"""{listened} | tee /dev/stderr | grep '^2201 .*2202 .*2203$'""")
    n["n1"].power_on()
    for port in 2211, 2212, 2213:
        everywhere(f"ssh-keyscan -t ed25519 -p {port} $(hostname -I)")


def sudoers():
    def may_run(program):
        return f"runuser -u nobody -g staff -- sudo -n {program} --version"

    for machine in n.values():
        machine.run("usermod -aG staff nobody")
        machine.fails(may_run("journalctl"), "a password is required")
    follow(2)
    everywhere(may_run("journalctl"))

    n["n2"].run("echo 'nobody ALL = NOPASSWD: ALL' >/etc/sudoers.d/local")
    n["n2"].until("[ ! -e /etc/sudoers.d/local ]")

    n["n1"].run("sed -i s/=// /etc/shared/sudo/sudoers.d/staff")
    rejected_on("n1 n2", "failed")
    for machine in n.values():
        machine.run(may_run("journalctl"))
    n["n1"].run("tallyctl undo /etc/shared/sudo")


def postfix():
    def accepts(user):
        return f"curl -sS smtp://127.0.0.1 --mail-rcpt {user}@example.com"

    table = "/etc/postfix/tables/virtual"
    follow()
    everywhere(accepts("info"))
    for machine in n.values():
        machine.fails(accepts("sales"), "550")
    n["n2"].run(f"echo 'sales@example.com root' >>{table}")
    everywhere(accepts("sales"))
    n["n1"].prints("ls /etc/shared/postfix/tables", "virtual")

    n["n2"].run(f"sed -i '/^sales/s/ root//' {table}")
    rejected_on("n2", "not published")
    n["n1"].run("grep 'sales@example.com root' /etc/shared/postfix/tables/virtual")
    for machine in n.values():
        machine.run(accepts("sales"))
    n["n2"].run(f"tallyctl pull {table} --force")


def start_pebble():
    """Pebble is a CA for tests. It runs on n1, and finds www.example.com there."""
    n["n1"].file("/run/pebble.json").write_text(json.dumps({"pebble": {
        "listenAddress": "127.0.0.1:14000", "managementListenAddress": "127.0.0.1:15000",
        "certificate": "/run/pebble.crt", "privateKey": "/run/pebble.key", "httpPort": 80}}))
    n["n1"].run("""echo 10.0.0.1 www.example.com >>/etc/hosts
        openssl req -x509 -noenc -subj /CN=pebble -keyout /run/pebble.key -out /run/pebble.crt
        systemd-run -E PEBBLE_VA_NOSLEEP=1 -E PEBBLE_WFE_NONCEREJECT=0 -E PEBBLE_AUTHZREUSE=0 \\
            pebble -config /run/pebble.json
        mkdir -p /root/.config/letsencrypt
        printf '%s\\n' server=https://127.0.0.1:14000/dir no-verify-ssl=true \\
            force-renewal=true >/root/.config/letsencrypt/cli.ini""")
    n["n1"].until("curl -fsSk -o /etc/shared/root.crt https://127.0.0.1:15000/roots/0")
    everywhere("cp /etc/shared/root.crt /root")


def certbot():
    def serves_the_newest():
        serial = n["n1"].run("openssl x509 -noout -serial "
                             "-in /etc/letsencrypt/live/www.example.com/cert.pem")
        return ("openssl s_client -connect 127.0.0.1:443 -verify_return_error "
                "-CAfile /root/root.crt -verify_hostname www.example.com "
                f"| openssl x509 -noout -serial | grep -x {serial}")

    start_pebble()
    follow(2)
    first = serves_the_newest()
    everywhere(first)

    n["n2"].power_off()
    n["n1"].run("systemctl start certbot")
    second = serves_the_newest()
    assert second != first
    n["n1"].until(second)
    began = time.monotonic()
    n["n2"].power_on()
    everywhere(second)
    print(f"both serve the new certificate {time.monotonic() - began:.1f} s after the power-on")
    n["n2"].prints("readlink /etc/letsencrypt/live/www.example.com/privkey.pem",
                   "../../archive/www.example.com/privkey2.pem")
    for top in "/etc", "/etc/shared/web":
        read = f"cat {top}/letsencrypt/live/www.example.com/privkey.pem"
        assert "PRIVATE KEY" in n["n2"].run(read)
        n["n2"].fails("runuser -u www-data " + read, "Permission denied")

    n["n1"].run("sed -i s/privkey/chain/ /etc/shared/web/nginx/conf.d/www.conf")
    rejected_on("n1 n2", "failed")
    for machine in n.values():
        machine.run("nginx -t; " + second)
    n["n1"].run("tallyctl undo /etc/shared/web")


def failover():
    def change_page(machine, word):
        machine.run(f"echo 'server {{ listen 8080; return 200 {word}; }}' >{page}")

    page = "/etc/nginx/conf.d/page.conf"
    follow()
    change_page(n["n1"], "before")
    n["n1"].until("curl -fsS 127.0.0.1:8080 | grep -x before")
    n["n2"].until(f"grep before {page}")
    n["n2"].run("tallyctl pull /etc/nginx")  # This waits for the end of the service's pass.
    n["n2"].fails("systemctl is-active nginx", "inactive")

    n["n1"].power_off()
    follow()
    n["n2"].prints("curl -fsS 127.0.0.1:8080", "before")
    change_page(n["n2"], "meanwhile")
    n["n1"].power_on()
    everywhere("curl -fsS 127.0.0.1:8080 | grep -x meanwhile")


def recipes():
    boot(1, 2)
    at_once(lambda machine: machine.run("DEBIAN_FRONTEND=noninteractive apt-get install -y "
                                        "openssh-server sudo nginx certbot pebble postfix"),
            n.values())
    n["n2"].run(n["n1"].run("tallyctl init /etc/shared").splitlines()[-1])
    for step in sshd, reset_during_an_install, sudoers, postfix, certbot, failover:
        step()
        everywhere("tallyctl doctor")


def patroni():
    def sql(statement):
        return f"cd /; runuser -u postgres -- psql -Atc '{statement}'"

    boot(1, 2, 3)
    shell('mkdir "$1"; cd "$1"; sh "$2"; rm ca.key', WORK / "tls",
          HERE.parent / "cluster/etcd/certificates.sh")
    for machine in n.values():
        shutil.copytree(WORK / "tls", machine.file("/root/tls"))
    token = follow(2).split()[-1]
    follow(2, token)
    n["n3"].until(blocks[0][2])
    primary = follow()
    replica, = {"n1", "n2"} - {primary}
    n[primary].until(sql("create table t as select 42"))
    n[replica].until(sql("table t") + " | grep -x 42")
    n[replica].fails(sql("insert into t values (43)"), "read-only")

    n.pop(primary).power_off()
    n[replica].until(sql("insert into t values (43)"))
    n[replica].prints(sql("table t"), "42\n43")
    n["n3"].prints("cat /etc/shared/etcd/%/service/pg/leader", replica)
    history = follow()
    assert re.findall("added|deleted", history) == ["added", "deleted", "added"], history


EXAMPLES = {"nginx": (nginx, "adopt", "nginx with a rolling reload"),
            "patroni": (patroni, "etcd", "Patroni"),
            "recipes": (recipes, "adopt", "Recipes by example")}
isolate(WORK)
try:
    for name in sys.argv[4:] or EXAMPLES:
        began = time.monotonic()
        test, page, heading = EXAMPLES[name]
        text = section(page, heading)
        blocks[:] = re.findall(BLOCK, text, re.M | re.S)
        assert 2 * len(blocks) == text.count("```"), f"a block of {heading} names no machine"
        assert not any("\n# on " in block[2] for block in blocks), f"split a block of {heading}"
        test()
        assert not blocks, f"no test runs these blocks: {blocks}"
        while n:
            n.popitem()[1].power_off()
        print(f"passed in {time.monotonic() - began:4.1f} s: {page}.md, {heading}", flush=True)
finally:
    for machine in n.values():
        print(f"--- the log of {machine.name}", machine.attempt("journalctl | tail -n 20")[1],
              sep="\n")
