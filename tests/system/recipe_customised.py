"""Setups that work but are far from the package's own, which the recipes must accept."""
import subprocess

from recipe_scenarios import BindSigned, Haproxy, Nginx, Postfix, Ssh
from recipe_steps import FAILURE_IS_REPORTED, replace


class _WithCertificate:
    """Puts a private key and its certificate into site.pem in the adopted directory."""
    options = "--private"

    def service_starts(self):
        command = "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=site.test -keyout -"
        made = subprocess.run(command.split(), check=True, capture_output=True, text=True)
        self.save(f"{self.path}/site.pem", made.stdout)
        self.machine.run(f"chmod 600 {self.path}/site.pem")
        super().service_starts()


class NginxCustomised(_WithCertificate, Nginx):
    """A TLS proxy with a cache, whose helper processes are children of the master too."""
    files = {"/etc/nginx/conf.d/proxy.conf": """
        proxy_cache_path /var/lib/nginx/cache keys_zone=site:1m;
        upstream application { zone application 64k; server 127.0.0.1:8080; }
        server {
            listen 443 ssl http2;
            ssl_certificate site.pem;
            ssl_certificate_key site.pem;
            location / { proxy_pass http://application; proxy_cache site; }
        }"""}
    setup = "sed -i 's/^worker_processes.*/worker_processes 2;/' /etc/nginx/nginx.conf"
    ask = "curl -ksm 5 https://127.0.0.1 | grep v<N>"

    def steps(self):
        return [*super().steps(), self.replacement_of_a_dead_worker_is_no_proof_of_loading,
                self.only_a_standby_accepts_an_address_that_it_lacks]

    def replacement_of_a_dead_worker_is_no_proof_of_loading(self):
        self.machine.run("""
            : >/var/log/nginx/error.log
            systemd-run sh -c 'until grep -q 8099 /var/log/nginx/error.log; do sleep 0.2; done
                               pkill -oxf "nginx: worker process *"'""")
        self.publish_unloadable(8)

    def only_a_standby_accepts_an_address_that_it_lacks(self):
        def floating(text):
            return text.replace("8080", "192.0.2.1:81")
        assert "nothing was published" in self.publish(9, floating)[1]
        self.machine.run(self.control("stop"))
        # Any user can give a process this name.
        self.machine.run("cp /bin/sleep /srv/nginx; systemd-run --uid nobody /srv/nginx 600")
        status, said = self.publish(9, floating)
        assert status == 0, said


class NginxUnderLoad(Nginx):
    """No request may fail, while slow downloads keep old workers alive and an operator reloads."""
    files = {
        "/etc/nginx/conf.d/slow.conf": "server { listen 8081; root /srv; limit_rate 1k; }",
        "/srv/clients": """
            while sleep 1; do curl -s 127.0.0.1:8081/large >/dev/null & done &
            while :; do
                curl -s -H 'Connection: close' -w ' %{http_code}\\n' '127.0.0.1:8080/[1-500]'
            done >/srv/answers"""}
    setup = "truncate -s 1G /srv/large"

    def steps(self):
        return [self.service_starts, self.adopt_accepts_the_working_files,
                self.changes_are_judged_correctly_under_load, self.no_request_has_failed]

    def changes_are_judged_correctly_under_load(self):
        self.machine.run("systemd-run --unit clients sh /srv/clients")
        self.publish_good(2)
        self.publish_good(3)
        self.machine.run("systemd-run sh -c 'while sleep 4; do systemctl reload nginx; done'")
        self.publish_good(4)
        self.publish_unloadable(5)
        self.publish_good(6)

    def no_request_has_failed(self):
        self.machine.run("pgrep -f '^nginx: worker process is shutting down'")
        self.machine.run("systemctl stop clients")
        # The last line may be incomplete.
        self.machine.prints("sed '$d' /srv/answers | cut -d ' ' -f 2 | sort -u", "200")


class HaproxyCustomised(_WithCertificate, Haproxy):
    """The main file has another name, and is valid only with conf.d and the unit's variables."""
    files = {
        "/etc/default/haproxy": """
            CONFIG="/etc/haproxy/main.cfg"
            EXTRAOPTS=-S /run/haproxy-master.sock -f /etc/haproxy/conf.d""",
        "/etc/systemd/system/haproxy.service.d/port.conf": "[Service]\nEnvironment=PORT=443",
        "/etc/haproxy/hosts.map": "127.0.0.1 site",
        "/etc/haproxy/main.cfg": """
            frontend public
                bind ":${PORT}" ssl crt /etc/haproxy/site.pem
                use_backend %[req.hdr(host),map(/etc/haproxy/hosts.map)]
                default_backend site"""}
    setup = """
        cd /etc/haproxy
        cat main.cfg >>haproxy.cfg
        mv haproxy.cfg main.cfg
        systemctl daemon-reload"""
    file = "/etc/haproxy/conf.d/site.cfg"
    text = """
        listen site
            bind :8080
            http-request return content-type text/plain string v<N>"""
    ask = "curl -ksm 5 https://127.0.0.1 | grep v<N>"


class HaproxySlow(Haproxy):
    """On a busy machine, HAProxy still tries to bind when the verification begins.

    To imitate that, its newest process is stopped for six seconds once connections are refused.
    """

    def steps(self):
        return [self.service_starts, self.adopt_accepts_the_working_files,
                self.worker_that_still_tries_to_bind_is_no_proof_of_loading]

    def worker_that_still_tries_to_bind_is_no_proof_of_loading(self):
        self.save("/srv/delay", """
            while curl -sm 5 127.0.0.1:8080; do sleep 0.1; done
            slow=$(pgrep -nx haproxy)
            kill -STOP $slow; sleep 6; kill -CONT $slow""")
        self.machine.run("systemd-run sh /srv/delay")
        self.publish_unloadable(2)
        self.machine.until(self.serves(1))


class SshCustomised(Ssh):
    """SSHD_OPTS names the file. Two of its addresses overlap, and the machine lacks the third."""
    files = {
        "/etc/default/ssh": 'SSHD_OPTS="-f /etc/ssh/bastion -o LogLevel=VERBOSE"',
        "/etc/ssh/bastion": """
            Include /etc/ssh/bastion.d/*.conf
            Port 2222
            ListenAddress 10.0.0.1
            ListenAddress 0.0.0.0
            ListenAddress 192.0.2.1
            Match Group uploads Address 10.0.0.0/8
                ChrootDirectory /srv/%u
                ForceCommand internal-sftp"""}
    file = "/etc/ssh/bastion.d/site.conf"

    def steps(self):
        return [*super().steps(), self.user_cannot_block_a_change_by_logging_an_error]

    def user_cannot_block_a_change_by_logging_an_error(self):
        """Without pam_systemd, a login stays in the unit of sshd."""
        self.save("/srv/login", """
            echo $$ >/sys/fs/cgroup/system.slice/ssh.service/cgroup.procs
            while sleep 0.2; do echo 'Bind to port 8099 failed: in use'; done |
                setpriv --reuid nobody logger""")
        self.machine.run("setsid -f sh /srv/login >/dev/null 2>&1")
        self.machine.until("journalctl -u ssh | grep 'failed: in use'")
        self.publish_good(8)


class PostfixCustomised(_WithCertificate, Postfix):
    """A relay with TLS, a log file, an unused parameter, and tables of many kinds."""
    files = {
        "/etc/postfix/aliases": "postmaster: root",
        "/etc/postfix/clients": "192.0.2.0/24 REJECT",
        "/etc/postfix/headers": "/^Subject: spam/ REJECT",
        "/etc/postfix/sasl_passwd": "[relay.test]:587 user:secret",
        "/etc/postfix/senders": "spam.test REJECT\nspam.test REJECT",
        "/etc/postfix/sni": "site.test /etc/postfix/site.pem",
        "/etc/postfix/virtual": "info@n1.test root"}
    setup = Postfix.setup + """
        cd /etc/postfix
        chmod 600 sasl_passwd sni
        postalias hash:aliases; postmap hash:sasl_passwd btree:senders; postmap -F hash:sni
        echo '587 inet n - y - - smtpd
          -o {smtpd_sender_restrictions = check_sender_access ${indexed}senders}' >>master.cf"""
    text = Postfix.text + """
        maillog_file = /var/log/postfix.log
        policyd-spf_time_limit = 3600
        indexed = btree:${config_directory}/
        alias_maps = hash:/etc/postfix/aliases
        local_recipient_maps = proxy:unix:passwd.byname $alias_maps
        header_checks = regexp:/etc/postfix/headers
        smtp_sasl_password_maps = hash:/etc/postfix/sasl_passwd
        smtpd_client_restrictions = check_client_access cidr:/etc/postfix/clients
        smtpd_tls_security_level = may
        smtpd_tls_chain_files = /etc/postfix/site.pem
        tls_server_sni_maps = hash:/etc/postfix/sni"""
    typos = [*Postfix.typos, replace("/clients", "/cleints"), replace("regexp:", "cidr:")]

    def steps(self):
        return [*super().steps(), self.each_table_is_compiled_in_its_own_way,
                self.new_proxied_table_is_accepted]

    def each_table_is_compiled_in_its_own_way(self):
        self.machine.run("cd /etc/postfix; echo new: root >>aliases; echo new.test OK >>senders")
        self.publish_good(7)
        self.machine.run("""
            postalias -q new hash:/etc/postfix/aliases
            postmap -q new.test btree:/etc/postfix/senders
            postmap -F -q site.test hash:/etc/postfix/sni | grep CERTIFICATE""")

    def new_proxied_table_is_accepted(self):
        self.save(self.shared_file, self.machine.run(f"cat {self.file}") +
                  "\nvirtual_alias_maps = proxy:hash:/etc/postfix/virtual\n")
        self.machine.until("postmap -q info@n1.test proxy:hash:/etc/postfix/virtual")


class PostfixNullClient(Postfix):
    """No smtpd listens, and with these restrictions none could start."""
    setup = ""
    text = """
        compatibility_level = 3.6
        myhostname = n1.test
        master_service_disable = inet
        smtpd_relay_restrictions =
        default_transport = retry:v<N>"""
    ask = """
        postfix status
        postsuper -d ALL
        echo | sendmail user@site.test
        timeout 20 sh -c 'until mailq | grep "(v<N>)"; do sleep 0.2; done'"""
    typos = [replace("transport", "transprot")]
    unloadable = None


class BindCustomised(BindSigned):
    """Views with signed, dynamic and secondary zones. Nothing is logged to syslog."""
    options = "--private"
    files = {
        "/etc/bind/named.conf": """
            include "/etc/bind/update.key";
            options { directory "/var/cache/bind"; recursion no; dnssec-validation no; };
            logging { channel own { file "named.log"; }; category default { own; }; };
            view inside {
                match-clients { 127.0.0.0/8; };
                zone "site.test" {
                    type primary; file "/var/lib/bind/site";
                    dnssec-policy default; inline-signing yes;
                };
                zone "DHCP.test." {
                    type master; file "/var/lib/bind/dhcp"; allow-update { key update; };
                };
                zone "other.test" { type secondary; file "other"; primaries { 192.0.2.1; }; };
            };
            view outside {
                zone "site.test" { type primary; file "/etc/bind/db.outside"; };
                zone "0/25.2.0.192.in-addr.arpa" { type primary; file "/etc/bind/db.outside"; };
                zone "other.test" { in-view inside; };
            };""",
        "/etc/bind/db.outside": "$TTL 60\n@ SOA ns.test. root.test. 1 60 60 60 60\n@ NS ns.test."}
    setup = BindSigned.setup + """
        cd /etc/bind
        tsig-keygen update >update.key; chgrp bind update.key; chmod 640 update.key
        cp db.outside db.dhcp; ln -s /etc/bind/db.dhcp /var/lib/bind/dhcp"""

    def steps(self):
        steps = super().steps()
        return [*steps[:2], self.forgotten_serial_is_reported,
                self.edit_of_a_dynamic_zone_is_reported_but_an_update_is_not, *steps[2:]]

    def forgotten_serial_is_reported(self):
        assert self.publish(1, lambda text: text + "www A 10.0.0.1\n")[0] != 0, "it is accepted"
        self.write(self.shared_file, 1)
        self.machine.until("! " + FAILURE_IS_REPORTED)

    def edit_of_a_dynamic_zone_is_reported_but_an_update_is_not(self):
        self.machine.run(r"""
            printf 'server 127.0.0.1\nadd a.dhcp.test 60 A 10.0.0.9\nsend\n' |
                nsupdate -k /etc/bind/update.key
            sed -i 's/ 1 60/ 9 60/' /etc/bind/db.dhcp""")
        assert self.publish(1)[0] != 0, "no failure is reported"
        self.machine.run("cp /etc/bind/db.outside /etc/shared/bind/db.dhcp")
        self.machine.until("! " + FAILURE_IS_REPORTED)
