"""A scenario for each recipe, on the package's own configuration. See recipe_steps.py."""
from recipe_steps import Scenario, append, replace


class Apache2(Scenario):
    """Apache exits if a new port is taken."""
    recipe = units = "apache2"
    path = "/etc/apache2"
    file = "/etc/apache2/conf-enabled/site.conf"
    text = 'ErrorDocument 404 "is v<N>"'
    ask = "curl -sm 5 127.0.0.1/none | grep v<N>"
    typos = [replace("Error", "Eror")]
    unloadable = append("Listen 8099")


class Bind(Scenario):
    """named refuses a log that it can't open."""
    recipe, package, units = "bind", "bind9", "named"
    path = "/etc/bind"
    files = {
        "/etc/bind/named.conf.options":
            'options { directory "/var/cache/bind"; recursion no; dnssec-validation no; };',
        "/etc/bind/db.site": """
            $TTL 60
            @ SOA ns root 1 60 60 60 60
            @ NS ns
            ns A 10.0.0.1"""}
    file = "/etc/bind/named.conf.local"
    text = 'zone "v<N>.test" { type primary; file "/etc/bind/db.site"; };'
    ask = "dig +short @127.0.0.1 ns.v<N>.test | grep -x 10.0.0.1"
    typos = [replace("db.site", "db.stie")]
    unloadable = append('logging { channel c { file "/var/log/dns"; }; };')


class BindSigned(Bind):
    """named refuses a signed zone whose serial has gone back, or that changed while it was off."""
    files = {"/etc/bind/named.conf": """
        options { directory "/var/cache/bind"; recursion no; dnssec-validation no; };
        zone "site.test" {
            type primary; file "/var/lib/bind/site"; dnssec-policy default; inline-signing yes;
        };"""}
    setup = "ln -s /etc/bind/db.site /var/lib/bind/site"
    file = "/etc/bind/db.site"
    text = """
        $TTL 60
        @ SOA ns root 10<N> 60 60 60 60
        @ NS ns
        ns A 10.0.0.1
        @ TXT v<N>"""
    ask = "dig +short @127.0.0.1 site.test txt | grep v<N>"
    typos = [replace("TXT", "TTX")]
    unloadable = replace("root 10", "root 9")
    may_refuse_while_stopped = True


class Chrony(Scenario):
    """chronyd can't start with a missing device. With -x, it leaves the clock alone."""
    recipe = units = "chrony"
    path, options = "/etc/chrony", "--private"
    setup = """
        echo DAEMON_OPTS=-x >/etc/default/chrony
        sed -i /^pool/d /etc/chrony/chrony.conf
        sed -i /^Condition/d /usr/lib/systemd/system/chrony.service
        systemctl daemon-reload"""
    file = "/etc/chrony/conf.d/site.conf"
    text = "server 10.0.0.10<N> iburst"
    ask = "chronyc -n sources | grep 10.0.0.10<N>"
    typos = [replace("iburst", "ibrust")]
    unloadable = append("refclock PPS /dev/pps9")


class Dnsmasq(Scenario):
    """A reload reads no configuration, and dnsmasq can't start if its port is taken."""
    recipe = units = "dnsmasq"
    path = "/etc/dnsmasq.d"
    file = "/etc/dnsmasq.d/site.conf"
    text = "txt-record=site.test,v<N>"
    ask = "dig +short @127.0.0.1 site.test txt | grep v<N>"
    typos = [replace("record", "recrod")]
    unloadable = append("port=8099")


class Haproxy(Scenario):
    """HAProxy keeps its old configuration if an address belongs to another machine."""
    recipe = units = "haproxy"
    path = "/etc/haproxy"
    file = "/etc/haproxy/haproxy.cfg"
    text = """
        global
            maxconn 99
        frontend site
            mode http
            timeout client 9s
            bind :8080
            http-request return content-type text/plain string v<N>"""
    ask = "curl -sm 5 127.0.0.1:8080 | grep v<N>"
    typos = [replace("bind", "bnid")]
    unloadable = append("bind 192.0.2.1:81")


class Keepalived(Scenario):
    """The script and the long password cause warnings, for which `keepalived -t` fails."""
    recipe = units = "keepalived"
    path = "/etc/keepalived"
    file = "/etc/keepalived/keepalived.conf"
    text = """
        vrrp_script alive {
            script /usr/bin/true
        }
        vrrp_instance site {
            interface eth0
            virtual_router_id 5
            track_script {
                alive
            }
            authentication {
                auth_type PASS
                auth_pass more-than-8
            }
            virtual_ipaddress {
                10.0.0.10<N>/32
            }
        }"""
    ask = "ip address show eth0 | grep 10.0.0.10<N>/"
    typos = [replace("_ipaddress", "_ipadress"), replace("eth0", "ens3")]

    def steps(self):
        return [*super().steps(), self.executable_file_is_never_installed]

    def executable_file_is_never_installed(self):
        self.assert_never_installed(lambda: self.machine.run(f"chmod +x {self.shared_file}"))


class Nftables(Scenario):
    """Each version redirects another port to one that is open."""
    recipe = units = "nftables"
    path = file = "/etc/nftables.conf"
    text = """
        flush ruleset
        table ip site {
            chain output {
                type nat hook output priority 0
                tcp dport 900<N> redirect to 8099
            }
        }"""
    ask = "bash -c ': </dev/tcp/127.0.0.1/900<N>'"
    typos = [replace("dport", "dprot")]


class Nginx(Scenario):
    """nginx keeps its old configuration if a new port is taken."""
    recipe = units = "nginx"
    path = "/etc/nginx"
    file = "/etc/nginx/conf.d/site.conf"
    text = "server { listen 8080; return 200 v<N>; }"
    ask = "curl -sm 5 127.0.0.1:8080 | grep v<N>"
    typos = [replace("listen", "lisen")]
    unloadable = replace("listen", "listen 8099; listen")


class Postfix(Scenario):
    """Each version has a new address, which a reload ignores. The second typo stops only smtpd."""
    recipe = units = "postfix"
    path = "/etc/postfix"
    setup = """
        for version in $(seq 7); do ip address add 10.0.0.10$version dev eth0; done
        systemd-run systemd-socket-activate --accept --listen 10.0.0.1:25 true"""
    file = "/etc/postfix/main.cf"
    text = """
        compatibility_level = 3.6
        myhostname = n1.test
        smtpd_banner = n1.test v<N>
        smtpd_peername_lookup = no
        inet_interfaces = 10.0.0.10<N>"""
    ask = "timeout 9 bash -c 'head -n 1 </dev/tcp/10.0.0.10<N>/25' | grep v<N>"
    typos = [replace("banner", "baner"), replace("= no", "= false")]
    unloadable = replace("inet_interfaces =", "inet_interfaces = 10.0.0.1,")


class Prometheus(Scenario):
    """Prometheus only logs an error if it can't open its query log."""
    recipe = units = "prometheus"
    path = "/etc/prometheus"
    file = "/etc/prometheus/prometheus.yml"
    text = """
        global:
          external_labels: {site: v<N>}"""
    ask = "curl -sm 5 127.0.0.1:9090/api/v1/status/config | grep 'site: v<N>'"
    typos = [replace("labels", "lables")]
    unloadable = append("  query_log_file: /var/log/queries")


class Rsyslog(Scenario):
    """rsyslog keeps running without an input whose port is taken."""
    recipe, units = "rsyslog", "syslog.socket rsyslog"
    path = "/etc/rsyslog.d"
    file = "/etc/rsyslog.d/site.conf"
    text = """
        module(load="imtcp")
        input(type="imtcp" port="514")
        local3.* action(type="omfile" file="/var/log/v<N>")"""
    ask = """
        logger --tcp --server 127.0.0.1 --port 514 --priority local3.info probe$$
        timeout 9 sh -c "until grep -sw probe$$ /var/log/v<N>; do sleep 0.2; done" """
    typos = [replace("file=", "flie=")]
    unloadable = replace("514", "8099")


class Ssh(Scenario):
    """sshd keeps running without a port that is taken."""
    recipe, package, units = "ssh", "openssh-server", "ssh"
    path = "/etc/ssh"
    file = "/etc/ssh/sshd_config.d/site.conf"
    text = """
        Port 22
        VersionAddendum v<N>"""
    ask = "timeout 9 bash -c 'head -n 1 </dev/tcp/127.0.0.1/22' | grep v<N>"
    typos = [replace("Version", "Verison")]
    unloadable = append("Port 8099")


class SshSocket(Ssh):
    """If ssh.socket has started sshd, it exits at any reload."""
    units = "ssh.socket ssh.service"
    text = "VersionAddendum v<N>"
    unloadable = None


class Sudo(Scenario):
    """There is no daemon, so only the first two points apply."""
    recipe = "sudo"
    path, options = "/etc/sudoers.d", "--private"
    setup = "install -m 440 /dev/null /etc/sudoers.d/site"
    file = "/etc/sudoers.d/site"
    text = "nobody ALL = NOPASSWD: /usr/bin/echo v<N>"
    ask = "runuser -u nobody -- sudo -n echo v<N>"
    typos = [replace("NOPASSWD", "NOPASWD")]


class Ufw(Scenario):
    """`ufw enable` leaves the unit inactive. A chain that exists already can't be created."""
    recipe = units = "ufw"
    path, options = "/etc/ufw", "--private"
    setup = "iptables -N other"
    file = "/etc/ufw/before.rules"
    text = """
        *filter
        :ufw-before-input - [0:0]
        :ufw-before-output - [0:0]
        :ufw-before-forward - [0:0]
        :ufw-not-local - [0:0]
        -A ufw-before-input -i lo -j ACCEPT
        COMMIT
        *nat
        -F OUTPUT
        -A OUTPUT -p tcp --dport 900<N> -j REDIRECT --to-ports 8099
        COMMIT"""
    ask = "timeout 3 bash -c ': </dev/tcp/127.0.0.1/900<N>'; iptables -S INPUT | grep DROP"
    typos = [replace("dport", "dprot")]
    unloadable = replace("*filter", "*filter\n-N other")

    def steps(self):
        return [*super().steps(), self.rules_are_loaded_without_sbin_in_the_path]

    def rules_are_loaded_without_sbin_in_the_path(self):
        self.machine.run("systemctl stop tallyfs-copy@etc-ufw")
        self.write(self.shared_file, 8)
        self.machine.run("PATH=/usr/local/bin:/usr/bin tallyctl pull /etc/ufw")
        self.machine.run("iptables -t nat -S | grep 9008")

    def control(self, verb):
        return {"start": "ufw --force enable", "stop": "ufw disable",
                "restart": "ufw disable; ufw --force enable",
                "is-active": "ufw status | grep -w active"}[verb]


class Unbound(Scenario):
    """Each version has a new address, which a reload ignores."""
    recipe = units = "unbound"
    path = "/etc/unbound"
    file = "/etc/unbound/unbound.conf.d/site.conf"
    text = """
        server:
            local-data: "site.test TXT v<N>"
            interface: 127.0.0.<N>"""
    ask = "dig +short @127.0.0.<N> site.test txt | grep v<N>"
    typos = [replace("local-data", "local-date")]
    unloadable = append("interface: 192.0.2.1")
