"""Follows each page of docs/examples as it is written, and checks what the page promises.

The machines are fresh Debian systems with systemd. See tests/system/README.md.
"""
import json
import re
import shlex
import shutil
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import machines
from machines import HERE, Machine, isolate, shell

WORK, TREE, CGROUP = Path(sys.argv[1]), sys.argv[2], sys.argv[3]
machines.LIMIT_S = 300  # One block installs PostgreSQL.
BLOCK = r"^```\w+\n# (?:(/\S+) )?on ([^\n]*)\n(.*?)^```"
n = {}  # the machines that run, by their names
blocks = []  # the blocks of the current page that have not run yet


def at_once(action, things):
    with ThreadPoolExecutor() as pool:
        return list(pool.map(action, things))


def follow(count=1, token=""):
    """Runs or writes the next blocks of the page. Returns the last output."""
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
    follow(4)
    all_members(f"[ $({status}) = 200 ]")

    follow()
    all_members(f"{log} | tee /dev/stderr | grep -E 'all machines stop|lease revoke'")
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
    assert "1 of 1 mirror" in follow()
    n["n4"].until("curl -fsSI 127.0.0.1:8080 | grep max-age=3600")


def start_pebble():
    """Pebble is a CA for tests. It finds www.example.com at n2, where no certbot runs."""
    n["n1"].file("/run/pebble.json").write_text(json.dumps({"pebble": {
        "listenAddress": "127.0.0.1:14000", "managementListenAddress": "127.0.0.1:15000",
        "certificate": "/run/pebble.crt", "privateKey": "/run/pebble.key", "httpPort": 80}}))
    n["n1"].run("""apt-get install -y pebble certbot
        echo 10.0.0.2 www.example.com >>/etc/hosts
        openssl req -x509 -noenc -subj /CN=pebble -keyout /run/pebble.key -out /run/pebble.crt
        systemd-run -E PEBBLE_VA_NOSLEEP=1 -E PEBBLE_WFE_NONCEREJECT=0 -E PEBBLE_AUTHZREUSE=0 \\
            pebble -config /run/pebble.json
        printf '\nserver = https://127.0.0.1:14000/dir\nno-verify-ssl = true\n' \\
            >>/etc/letsencrypt/cli.ini""")
    n["n1"].until("curl -fsSk -o /etc/shared/root.crt https://127.0.0.1:15000/roots/0")


def certificates():
    live = "/etc/letsencrypt/live/www.example.com"

    def all_serve_the_newest():
        serial = n["n1"].run(f"openssl x509 -noout -serial -in {live}/cert.pem")
        for machine in n.values():
            machine.until("openssl s_client -connect 127.0.0.1:443 -verify_return_error "
                          "-CAfile /etc/shared/root.crt -verify_hostname www.example.com "
                          f"| openssl x509 -noout -serial | grep -x {serial}")
        return serial

    def changes():
        """Returns the revisions that have changed the key, and those for the certificate."""
        return [n["n3"].run(f"ls /etc/shared/tls/{name}.pem@").split()
                for name in ("privkey", "fullchain")]

    set_up_a_cluster()
    start_pebble()
    follow(8)
    n["n2"].run("grep 'GET /.well-known/acme-challenge/.* 200 ' /var/log/nginx/access.log")
    first = all_serve_the_newest()
    n["n1"].run("systemctl is-enabled certbot.timer; systemctl start certbot")
    assert len(changes()[0]) == 1, changes()

    n["n1"].run("echo 'force-renewal = true' >>/etc/letsencrypt/cli.ini; systemctl start certbot")
    assert all_serve_the_newest() != first
    of_key, of_certificate = changes()
    assert len(of_key) == 2 and of_key == of_certificate, changes()
    for machine in n.values():
        for name in "privkey.pem", "privkey.pem@-1":
            machine.run(f"grep -q 'PRIVATE KEY' /etc/shared/tls/{name}")
            machine.fails(f"runuser -u www-data cat /etc/shared/tls/{name}", "Permission denied")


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


isolate(WORK)
try:
    for page in sys.argv[4:] or sorted(p.stem for p in HERE.glob("../../docs/examples/*.md")):
        began = time.monotonic()
        text = (HERE.parents[1] / f"docs/examples/{page}.md").read_text()
        blocks[:] = re.findall(BLOCK, text, re.M | re.S)
        assert 2 * len(blocks) == text.count("```"), f"a block of {page}.md names no machine"
        {"certificates": certificates, "nginx": nginx, "patroni": patroni}[page]()
        assert not blocks, f"no test runs these blocks: {blocks}"
        while n:
            n.popitem()[1].power_off()
        print(f"passed in {time.monotonic() - began:4.1f} s: docs/examples/{page}.md", flush=True)
finally:
    for machine in n.values():
        print(f"--- the log of {machine.name}", machine.attempt("journalctl | tail -n 20")[1],
              sep="\n")
