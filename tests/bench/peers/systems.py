"""Starts GlusterFS and MooseFS on three machines, with three copies and their default options."""
import contextlib
import os
import subprocess
from pathlib import Path

from cluster import Unmeasured, daemons, run, wait_for
from machines import Network, address

PACKAGES = Path("build-peers").resolve()


def use_packages():
    """Shows the unpacked packages in /usr and /etc, in this mount namespace only."""
    for top in "/usr", "/etc":
        run("mount", "-t", "overlay", "peers", "-o", f"lowerdir={top}:{PACKAGES}{top}", top)
    os.environ["PATH"] += ":/usr/sbin"


def once_ready(*command, is_ready=lambda output: True):
    """Repeats a command until the servers that it needs have started."""
    def succeeds():
        with contextlib.suppress(Unmeasured):
            return is_ready(run(*command))

    wait_for(" ".join(map(str, command)), succeeds, step_s=0.3)


class Peer:
    """Has a network and three mounts for the time of a `with` block, like a WiredCluster."""

    def __init__(self, directory):
        self.dir, self.network = directory, Network(3)
        self.mounts = [directory / f"mount{i}" for i in self.network.machines]
        for mount in self.mounts:
            mount.mkdir(parents=True)

    def __enter__(self):
        try:
            self.start()
            for mount in self.mounts:
                once_ready("stat", "-fc", "%T", mount, is_ready=lambda kind: "fuse" in kind)
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        self.network.close()
        subprocess.run(["umount", "--lazy", *self.mounts], stderr=subprocess.DEVNULL)

    def spawn(self, machine, *command):
        return daemons.spawn([*self.network.enter(machine), *command], os.devnull, cwd=self.dir)


class Gluster(Peer):
    def serve(self, machine):
        """Starts glusterd with its own host name and its own directories for state."""
        return self.spawn(machine, "unshare", "--mount", "--uts", "sh", "-ec", f"""
            hostname gluster{machine}
            for top in /var/lib /var/log /run; do mount -t tmpfs none $top; done
            mkdir /var/log/glusterfs /run/gluster
            exec glusterd -N""")

    def start(self):
        machines = self.network.machines
        servers = [self.serve(i) for i in machines]
        name = Path(f"/proc/{servers[0].pid}/comm")
        wait_for("glusterd", lambda: name.read_text() == "glusterd\n")
        gluster = "nsenter", "-t", servers[0].pid, "-m", "-n", "-u", "gluster", "--mode=script"
        for i in machines[1:]:
            once_ready(*gluster, "peer", "probe", address(i))
        once_ready(*gluster, "peer", "status",
                   is_ready=lambda text: text.count("Peer in Cluster (Connected)") == 2)
        once_ready(*gluster, "volume", "create", "v", "replica", 3,
                   *(f"{address(i)}:{self.dir}/brick{i}" for i in machines), "force")
        run(*gluster, "volume", "start", "v")
        once_ready(*gluster, "volume", "status", is_ready=lambda text: text.count(" Y ") == 6)
        for i in machines:
            run(*self.network.enter(i), "glusterfs", "-s", address(i), "--volfile-id", "v",
                "-l", self.dir / f"log{i}", self.mounts[i])


class Moose(Peer):
    """The only master runs on the last machine, which never fails. No process gets a priority."""

    def serve(self, machine, kind, **settings):
        data = self.dir / f"{kind}{machine}"
        data.mkdir(exist_ok=True)
        settings.update(WORKING_USER="root", WORKING_GROUP="root", NICE_LEVEL=os.nice(0),
                        DATA_PATH=data)
        (data / "cfg").write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
        self.spawn(machine, f"mfs{kind}", "-f", "-c", data / "cfg")

    def start(self):
        (self.dir / "master2").mkdir()
        (self.dir / "master2/metadata.mfs").write_text("MFSM NEW")
        (self.dir / "exports").write_text("* / rw,alldirs,admin,maproot=0:0\n")
        self.serve(2, "master", EXPORTS_FILENAME=self.dir / "exports")
        for i, mount in enumerate(self.mounts):
            once_ready(*self.network.enter(i), "sh", "-c",
                       f"mfsmount -H {address(2)} -o mfsnice={os.nice(0)} {mount} >/dev/null 2>&1")
            chunks, disks = self.dir / f"chunks{i}", self.dir / f"disks{i}"
            chunks.mkdir()
            disks.write_text(f"{chunks}\n")
            self.serve(i, "chunkserver", MASTER_HOST=address(2), HDD_CONF_FILENAME=disks)
        run(*self.network.enter(0), "mfssetgoal", "-r", 3, self.mounts[0])
        once_ready(*self.network.enter(0), "sh", "-c", 'rm -f "$0"; echo >"$0"; mfsfileinfo "$0"',
                   self.mounts[0] / "probe", is_ready=lambda text: "copy 3" in text)
