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


class Cron(Scenario):
    """cron looks at its files once per minute, and ignores all of one that has a mistake."""
    recipe = "cron"
    path = "/etc/cron.d"
    files = {"/etc/cron.d/old.disabled": "cron skips this name"}
    file = "/etc/cron.d/site"
    text = """
        MAILTO = ""
        # m h dom mon dow user command
        */5 1-3,7 * jan mon nobody true
        @daily nobody true
        * * * * * root touch /run/v<N>"""
    ask = "systemctl start cron; timeout 75 sh -c 'until [ -e /run/v<N> ]; do sleep 0.2; done'"
    typos = [replace("1-3", "1-33"), replace("* * * * *", "* * * *"), replace("root ", ""),
             replace("daily nobody", "daily nobdy"), staticmethod(str.rstrip)]

    def steps(self):
        return [*super().steps(), self.writable_file_is_never_installed,
                self.cron_itself_ignores_each_typo]

    def writable_file_is_never_installed(self):
        self.assert_never_installed(lambda: self.machine.run(f"chmod g+w {self.shared_file}"))

    def cron_itself_ignores_each_typo(self):
        for number, typo in enumerate(self.typos):
            self.write(f"/etc/cron.d/typo{number}", 3, typo)
        self.machine.run("systemctl restart cron")
        for number in range(len(self.typos)):
            self.machine.until(f"journalctl -u cron | grep 'typo{number}.*will be ignored'")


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


class Hosts(Scenario):
    """The resolver skips a line without an address."""
    recipe, package = "hosts", "libc6"
    path = file = "/etc/hosts"
    text = """
        127.0.0.1 localhost
        ::1 localhost ip6-localhost # a comment
        fe80::1%lo0 localhost
        10.0.0.1 n1.test n1
          2001:db8::<N> six.test
        192.0.2.<N>\tsite.test"""
    ask = "getent hosts site.test | grep '^192.0.2.<N> '; getent hosts six.test | grep '::<N> '"
    typos = [replace("192.0.2", "192.0"), replace("192.0", "192.300"), replace("\t", ""),
             replace("192.0.2", "192.0.02"), replace("db8::", "db8:")]

    def steps(self):
        first, *others = super().steps()
        return [first, self.files_that_identify_the_machine_need_a_yes, *others]

    def files_that_identify_the_machine_need_a_yes(self):
        self.write(self.file, 1, lambda text: text + "127.0.1.1\tn1\n")
        for name in ("hosts hostname machine-id fstab passwd shadow group "
                     "ssh/ssh_host_rsa_key.pub systemd/system").split():
            self.machine.fails(f"tallyctl adopt /etc/{name}", f"warning: /etc/{name} ")
        self.machine.prints("ls /etc/shared", "")
        assert "warning" in self.machine.run("tallyctl adopt /etc/fstab --yes")
        self.machine.run("cmp /etc/fstab /etc/shared/fstab")
        self.write(self.file, 1)


class Keepalived(Scenario):
    """The script and the long password cause warnings, for which `keepalived -t` fails."""
    recipe = units = "keepalived"
    path = "/etc/keepalived"
    file = "/etc/keepalived/keepalived.conf"
    text = """
        vrrp_script alive {
            script "/usr/bin/pgrep systemd"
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


class Logrotate(Scenario):
    """One log does not exist yet, for which logrotate fails although it rotates the others."""
    recipe = "logrotate"
    path = "/etc/logrotate.d"
    files = {"/etc/logrotate.d/later": "/var/log/later.log {\n    weekly\n    size 1M\n}"}
    file = "/etc/logrotate.d/site"
    text = """
        /var/log/site.log {
            rotate 1
            create 644 root adm
            olddir /var/log/v<N>
            createolddir
        }"""
    ask = """
        echo probe$$ >/var/log/site.log
        logrotate --force /etc/logrotate.conf || :
        grep -x probe$$ /var/log/v<N>/site.log.1"""
    typos = [replace("rotate", "rotat"), replace("rotate 1", "rotate one"), replace("adm", "amd"),
             replace("site.log", "later.log"), replace("{", "")]

    def steps(self):
        return [*super().steps(), self.writable_file_is_never_installed]

    def writable_file_is_never_installed(self):
        self.assert_never_installed(lambda: self.machine.run(f"chmod g+w {self.shared_file}"))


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


class Sysctl(Scenario):
    """Only settings of the machine's own network namespace are writable. One key is obsolete."""
    recipe, package = "sysctl", "systemd"
    path = "/etc/sysctl.d"
    files = {"/etc/sysctl.d/10-old.conf": "net.ipv4.tcp_tw_recycle = 0",
             "/usr/lib/sysctl.d/10-vendor.conf": "net.ipv4.ip_forward = 0"}
    setup = """
        mkdir /run/proc; mount -t proc proc /run/proc
        mount --bind /run/proc/sys/net/ipv4 /proc/sys/net/ipv4; umount /run/proc
        sysctl net.ipv4.ip_default_ttl=101 net.ipv4.ip_forward=1 net.ipv4.tcp_syn_retries=6"""
    file = "/etc/sysctl.d/site.conf"
    text = """
        ; a comment
        -net.later.module = 1
        net/ipv4/conf/*/log_martians=1
        net.ipv4.ip_local_port_range = 30000 60000
        net.ipv4.ip_default_ttl = 10<N>"""
    ask = "grep -x 10<N> /proc/sys/net/ipv4/ip_default_ttl"
    typos = [replace("default", "defualt"), replace("ttl =", "ttl")]
    unloadable = append("net.ipv4.tcp_syn_retries = 3\nnet.ipv4.tcp_keepalive_probes = many")

    def steps(self):
        return [*super().steps(), self.only_the_keys_of_good_files_have_changed]

    def only_the_keys_of_good_files_have_changed(self):
        self.machine.prints("cd /proc/sys/net/ipv4; cat conf/eth0/log_martians ip_forward "
                            "tcp_syn_retries | xargs", "1 1 6")

    def control(self, verb):
        """There is no daemon to restart."""
        return "true"


class SystemdUnit(Scenario):
    """The unit works although one of its keys is in the wrong section."""
    recipe, units = "systemd", "site"
    path = file = "/etc/systemd/system/site.service"
    options = "--restart site"
    text = """
        [Service]
        Type=exec
        StartLimitIntervalSec=0
        Environment=SITE=v<N>
        Restart=no
        ExecStart=/bin/sleep infinity
        ExecReload=/bin/true"""
    ask = "grep -z SITE=v<N> /proc/$(systemctl show -P MainPID site)/environ"
    typos = [replace("Environment", "Enviroment"), replace("=no", "=never"),
             append("ExecStart=/bin/true")]
    unloadable = append("User=missing")

    def steps(self):
        return [*super().steps(), self.old_settings_that_still_work_are_accepted]

    def old_settings_that_still_work_are_accepted(self):
        old = "StandardOutput=syslog\nPIDFile=/var/run/site.pid\nUser=nobody\nKillMode=none\n"
        status, said = self.publish(8, lambda text: text + old)
        assert status == 0, said
        self.machine.run(self.serves(8))


class SystemdDropIn(SystemdUnit):
    """Without the recipe's command, it is tallyctl that must run daemon-reload."""
    files = {"/usr/lib/systemd/system/site.service":
             "[Service]\nType=exec\nExecStart=/bin/sleep infinity\nExecReload=/bin/true"}
    path = "/etc/systemd/system/site.service.d"
    options = "--restart site -- true"
    file = path + "/site.conf"
    text = """
        [Service]
        Environment=SITE=v<N>
        Restart=no"""


class SystemdTimer(Scenario):
    """Without --restart, systemd still has the new settings."""
    recipe = "systemd"
    path = "/etc/systemd/system/site.timer.d"
    files = {"/etc/systemd/system/site.service": "[Service]\nExecStart=/bin/true",
             "/etc/systemd/system/site.timer": "[Timer]\nOnBootSec=1d"}
    file = path + "/site.conf"
    text = "[Timer]\nOnCalendar=*-*-* 0<N>:00"
    ask = """
        systemctl start site.timer
        systemctl show -P TimersCalendar site.timer | grep ' 0<N>:00:00 ;'"""
    typos = [replace(":00", ":60")]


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
