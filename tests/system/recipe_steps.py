"""The four points that a plain `tallyctl adopt` must meet for each service with a recipe."""
from textwrap import dedent

PREPARE = """
    : >/etc/resolv.conf
    echo 10.0.0.1 n1.test n1 >>/etc/hosts
    # Units with PrivateDevices need these two.
    ln -sf pts/ptmx /dev/ptmx
    [ -e /dev/tty ] || mknod -m 666 /dev/tty c 5 0
    systemd-run systemd-socket-activate --accept --listen 8099 true
    tallyctl init /etc/shared --address 10.0.0.1 -o election=2s,timeout=15s"""
FAILURE_IS_REPORTED = '''tallyctl adopt --json | grep '"state": *"failed"' '''


def replace(old, new):
    """Returns a mistake, which is a function from the good text of a file to a bad one."""
    return staticmethod(lambda text: text.replace(old, new))


def append(line):
    return staticmethod(lambda text: text + line + "\n")


class Scenario:
    """A service on the machine 10.0.0.1, where another program holds the TCP port 8099.

    The steps write versions 1 to 7 of one file. In `text` and `ask`, <N> stands for the version.
    """
    recipe = None      # the file in ext/adopt/recipes
    package = None     # the Debian package, if its name is not the recipe's
    units = None       # what systemctl starts and stops, if there is a daemon
    path = None        # what is adopted
    options = ""       # further arguments of adopt
    files = {}         # other files by their paths, which are written first
    setup = ""         # a script that runs next, before the service starts
    file = text = None
    ask = None         # a script that succeeds if the daemon itself answers with version <N>
    typos = []         # mistakes that the recipe's test must catch
    unloadable = None  # a mistake that passes the test, but that the daemon can't load
    may_refuse_while_stopped = False

    def __init__(self, machine):
        self.machine, self.step, self.published = machine, None, 1
        self.shared_file = self.file.replace("/etc/", "/etc/shared/", 1)

    def run(self):
        for step in self.steps():
            self.step = step.__name__.replace("_", " ")
            step()

    def steps(self):
        return [self.service_starts, self.adopt_accepts_the_working_files,
                self.good_change_is_in_effect_when_publish_returns,
                self.typo_is_reported_and_never_installed,
                *([self.unloadable_change_is_reported_and_rolled_back] if self.unloadable else []),
                *([self.stopped_service_stays_stopped] if self.units else [])]

    def service_starts(self):
        self.machine.run(PREPARE)
        for path, text in self.files.items():
            self.save(path, dedent(text).strip("\n") + "\n")
        self.machine.run(self.setup)
        self.write(self.file, 1)
        if self.units:
            self.machine.run(self.control("restart"))
        self.machine.until(self.serves(1))

    def adopt_accepts_the_working_files(self):
        said = self.machine.run(f"tallyctl adopt {self.path} {self.options}")
        assert f"recipes/{self.recipe}" in said, f"the recipe is not used:\n{said}"

    def good_change_is_in_effect_when_publish_returns(self):
        self.publish_good(2)

    def typo_is_reported_and_never_installed(self):
        for typo in self.typos:
            self.assert_never_installed(lambda: self.write(self.shared_file, 3, typo))

    def unloadable_change_is_reported_and_rolled_back(self):
        self.publish_unloadable(4)
        self.machine.until(self.serves(2))
        self.publish_good(5)
        self.publish_unloadable(6)
        self.machine.run(self.control("restart"))
        self.machine.until(self.serves(5))

    def stopped_service_stays_stopped(self):
        self.machine.run(self.control("stop"))
        status, said = self.publish(7)
        if not self.may_refuse_while_stopped:
            assert status == 0, said
            self.machine.fails(FAILURE_IS_REPORTED, "")
        self.machine.fails(self.control("is-active"), "")
        self.machine.fails(self.serves(7), "")
        self.machine.run(self.control("start"))
        self.machine.until(self.serves(self.published))

    def assert_never_installed(self, damage_shared_file):
        identity = f"stat -c %i,%z {self.file}"
        before = self.machine.run(identity)
        damage_shared_file()
        self.machine.until(FAILURE_IS_REPORTED)
        self.machine.prints(identity, before)
        self.machine.run(self.serves(self.published))
        self.write(self.shared_file, self.published)
        self.machine.run(f"chmod --reference {self.file} {self.shared_file}")
        self.machine.until("! " + FAILURE_IS_REPORTED)

    def publish_good(self, version):
        status, said = self.publish(version)
        assert status == 0, f"version {version} is refused:\n{said}"
        self.machine.run(self.serves(version))

    def publish_unloadable(self, version):
        status, said = self.publish(version, self.unloadable)
        expected = 1 if "nothing was published" in said else 4
        assert status == expected and "late" not in said.replace(":", " ").split(), \
            f"no failure is reported, status {status}:\n{said}"

    def publish(self, version, mistake=None):
        """Returns the exit status and the output. A refused edit is reverted, as a user would."""
        self.write(self.file, version, mistake)
        status, said = self.machine.attempt(f"tallyctl publish {self.path} --force --timeout 60s")
        if status == 0:
            self.published = version
        elif "nothing was published" in said:
            self.write(self.file, self.published)
        return status, said

    def write(self, path, version, mistake=None):
        text = dedent(self.text).strip("\n").replace("<N>", str(version)) + "\n"
        assert not mistake or mistake(text) != text, "the mistake does not change the file"
        self.save(path, mistake(text) if mistake else text)

    def save(self, path, text):
        self.machine.file("/run/next").write_text(text)
        self.machine.run(f"mkdir -p $(dirname {path}); cat /run/next >{path}")

    def serves(self, version):
        return self.ask.replace("<N>", str(version))

    def control(self, verb):
        """Returns the script for start, stop, restart or is-active."""
        return f"systemctl reset-failed; systemctl {verb} {self.units}"

    def version(self):
        return self.machine.run(f"dpkg-query -W {self.package or self.recipe}").replace("\t", " ")
