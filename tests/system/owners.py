"""Tests owners by name with the real PostgreSQL and nginx, and the real systemd.

Three members and a mirror install the two packages in different orders, so Debian gives the group
ssl-cert and the user postgres different numbers. Both servers take their key from the mount.
"""
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import machines
from machines import Machine, isolate

WORK, TREE, CGROUP = Path(sys.argv[1]), sys.argv[2], sys.argv[3]
machines.LIMIT_S = 600  # Four machines install PostgreSQL at once.
# nginx brings no account of its own, so `other` stands for a service that does.
OTHER = "adduser --system --group other"
INSTALL = "apt-get install -y --no-install-recommends"
NGINX, POSTGRESQL = f"{INSTALL} nginx", f"{INSTALL} postgresql"
ORDERS = {1: (POSTGRESQL, NGINX, OTHER), 2: (OTHER, NGINX, POSTGRESQL),
          3: (NGINX, OTHER, f"{OTHER}2", POSTGRESQL), 4: (OTHER, POSTGRESQL, NGINX)}
TLS = "/etc/shared/tls"
# group.key is root:ssl-cert like Debian's own key, and user.key belongs to postgres.
MAKE_KEYS = f"""mkdir {TLS}; cd {TLS}
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost \
        -keyout group.key -out cert
    chgrp ssl-cert group.key; chmod 640 group.key
    install -o postgres -m 600 group.key user.key"""
SITE = f"""server {{ listen 443 ssl; return 200 served;
    ssl_certificate {TLS}/cert; ssl_certificate_key {TLS}/group.key; }}\n"""
n = {}


def on_all(action):
    with ThreadPoolExecutor() as pool:
        list(pool.map(action, n))


def four_machines_install_in_different_orders():
    n.update({i: Machine(i, "", WORK, TREE, CGROUP) for i in ORDERS})
    on_all(lambda i: n[i].run("\n".join((*ORDERS[i], f"{INSTALL} ./tallyfs_*.deb"))))
    join = n[1].run("tallyctl init /etc/shared").splitlines()[-1]
    n[2].run(join)
    n[3].run(join)
    n[4].run(n[1].run("tallyctl token --mirror site").splitlines()[-1])
    n[1].run(MAKE_KEYS)
    n[4].until(f"test -s {TLS}/user.key")


def postgresql_serves_with_the_shared_keys():
    for key in "group.key", "user.key":
        on_all(lambda i: n[i].prints(f"""
            pg_conftool set ssl_cert_file {TLS}/cert; pg_conftool set ssl_key_file {TLS}/{key}
            systemctl restart postgresql@$(ls /etc/postgresql)-main
            openssl s_client -starttls postgres -connect localhost:5432 </dev/null 2>/dev/null |
                openssl x509 | cmp - {TLS}/cert""", ""))


def nginx_serves_with_the_shared_key():
    """It runs as www-data, because its usual master process would read the key as root."""
    for machine in n.values():
        machine.file("/etc/nginx/conf.d/tls.conf").write_text(SITE)
        machine.run("""systemctl stop nginx
            install -o www-data /dev/null /run/nginx.pid; chown -R www-data /var/log/nginx
            systemd-run -p User=www-data -p SupplementaryGroups=ssl-cert \
                -p AmbientCapabilities=CAP_NET_BIND_SERVICE nginx -g 'daemon off;'""")
        machine.until(f"curl -sS --cacert {TLS}/cert https://localhost | grep served")


def the_accounts_with_the_first_machines_numbers_read_no_key():
    uid, gid = n[1].run("id -u postgres; getent group ssl-cert | cut -d: -f3").split()
    for machine in n[2], n[3], n[4]:
        names = machine.run(f"id -nu {uid}; getent group {gid} | cut -d: -f1").split()
        assert len(names) == 2 and not {"postgres", "ssl-cert"} & set(names), names
        machine.prints(f"stat -c %U:%G {TLS}/*.key", "root:ssl-cert\npostgres:root")
        for key in "group.key", "user.key":
            machine.fails(f"setpriv --reuid {uid} --regid {gid} --clear-groups cat {TLS}/{key}",
                          "Permission denied")


isolate(WORK)
try:
    for step in (four_machines_install_in_different_orders,
                 postgresql_serves_with_the_shared_keys, nginx_serves_with_the_shared_key,
                 the_accounts_with_the_first_machines_numbers_read_no_key):
        step()
        print("passed:", step.__name__.replace("_", " "), flush=True)
except BaseException:
    for machine in n.values():
        print(f"--- the log of {machine.name}", machine.attempt("journalctl | tail -n 20")[1],
              sep="\n")
    raise
