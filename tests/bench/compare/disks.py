"""Disks that count what reaches the device, and programs whose syncs are slow."""
import os
import tempfile
from pathlib import Path

from cluster import BUILD, Unmeasured, run

SLOW_SYNC = BUILD / "tests/bench/compare/slow_sync.so"


def slow_syncs(ms):
    """Returns the words that run a command with this delay in each of its syncs."""
    if not SLOW_SYNC.exists():
        raise Unmeasured(f"{SLOW_SYNC} is missing: run make bench")
    return "env", f"LD_PRELOAD={SLOW_SYNC}", f"SLOW_SYNC_MS={ms}"


class Disk:
    """An ext4 file system on a loop device in memory, for the time of a `with` block."""

    def __enter__(self):
        self.path = Path(tempfile.mkdtemp())
        with tempfile.NamedTemporaryFile(dir="/dev/shm") as image:
            image.truncate(8 << 30)
            # Without the last option, the kernel would zero the inode tables in the background.
            run("mkfs.ext4", "-q", "-b", 4096, "-E", "nodiscard,assume_storage_prezeroed=1",
                image.name)
            run("mount", "-o", "loop", image.name, self.path)
        return self

    def __exit__(self, *_):
        run("umount", "--lazy", self.path)

    def counts(self):
        """Writes what is still dirty, and returns the KiB and the flushes so far."""
        run("sync", "--file-system", self.path)
        device = self.path.stat().st_dev
        stat = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat")
        fields = stat.read_text().split()
        return {"kib": int(fields[6]) / 2, "flushes": int(fields[15])}

    def counts_since(self, before):
        return {name: count - before[name] for name, count in self.counts().items()}
