"""Working setups that a service's own test rejects, and that its recipe must accept."""
from recipe_scenarios import Chrony, Keepalived, Prometheus, Rsyslog, Ssh, Sudo, Unbound
from recipe_steps import append, replace


class ChronySources(Chrony):
    """In sources.d, a missing newline hides a last server, but is harmless after a comment."""
    setup = Chrony.setup + "\nprintf '# none yet' >/etc/chrony/sources.d/other.sources"
    file = "/etc/chrony/sources.d/site.sources"
    typos = [*Chrony.typos, replace("\n", "")]
    unloadable = None


class KeepalivedWarnings(Keepalived):
    """These settings are common, and have no effect. @left needs the daemon's arguments."""
    files = {"/etc/default/keepalived": 'DAEMON_ARGS="--log-detail --config-id left"'}
    text = """
        global_defs {
            vrrp_garp_interval 0
            vrrp_gna_interval 0
        }
        vrrp_script alive {
            script "pgrep systemd"
            weight 2
        }
        vrrp_script unused {
            script /usr/bin/true
        }
        vrrp_sync_group all {
            group {
                site
            }
        }
        vrrp_instance site {
            state MASTER
            nopreempt
            @left interface eth0
            virtual_router_id 5
            track_interface {
                eth0
            }
            track_script {
                alive
            }
            virtual_ipaddress {
                10.0.0.10<N>/32
            }
        }"""
    typos = [*Keepalived.typos, replace("router_id 5", "router_id 0"), replace("pgrep", "pgerp")]


class PrometheusOtherFile(Prometheus):
    files = {"/etc/default/prometheus": 'ARGS="--config.file=/etc/prometheus/site.yml"'}
    setup = "rm /etc/prometheus/prometheus.yml"
    file = "/etc/prometheus/site.yml"


class RsyslogModuleLoadedTwice(Rsyslog):
    files = {"/etc/rsyslog.d/other.conf": 'module(load="imtcp")\nlocal4.* @127.0.0.1:515'}
    typos = [*Rsyslog.typos, append("stpo")]


class SshOldRecipe(Ssh):
    """The definition does not say which recipe the scripts of 0.8.0 came from."""

    def steps(self):
        return [self.service_starts, self.doctor_offers_the_new_recipe,
                self.good_change_is_in_effect_when_publish_returns]

    def doctor_offers_the_new_recipe(self):
        advice = "tallyctl adopt /etc/ssh --recipe ssh --all"
        self.machine.run("tallyctl adopt /etc/ssh --test 'sshd -t' --reload ssh -- "
                         "sh -c 'date +@%s.%6N >/run/tallyfs-ssh.mark'")
        assert advice in self.machine.attempt("tallyctl doctor")[1], "doctor offers nothing"
        self.machine.run(advice)
        assert "recipe" not in self.machine.attempt("tallyctl doctor")[1], "doctor still warns"


class SudoOtherMode(Sudo):
    """sudo uses a file with the mode 644, but ignores one that everybody can write."""
    setup = "install -m 644 /dev/null /etc/sudoers.d/site"

    def steps(self):
        return [*super().steps(), self.world_writable_file_is_never_installed]

    def world_writable_file_is_never_installed(self):
        self.assert_never_installed(lambda: self.machine.run(f"chmod 666 {self.shared_file}"))


class UnboundNeverStarted(Unbound):
    """On a new standby, the trust anchor does not exist yet."""

    def steps(self):
        return [self.service_starts, self.forget_the_first_start,
                self.adopt_accepts_the_working_files, self.stopped_service_stays_stopped]

    def forget_the_first_start(self):
        self.machine.run("systemctl stop unbound; rm /var/lib/unbound/root.key")
