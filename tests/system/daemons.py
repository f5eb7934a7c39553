"""Starts and stops tallyfs, etcd and other daemons as children of a test or a benchmark.

    process = spawn(tallyfs_command(program, data, mount, "timeout=30s"), log)

The caller waits for whatever it needs of the daemon, such as status(mount). For a daemon that a
service manager starts on a machine of its own, see machines.py.
"""
import re
import secrets
import subprocess
from pathlib import Path


def key_option(data):
    """Returns secret= with a key file next to `data`, which the nodes in that directory share."""
    file = Path(data).absolute().with_name("members.key")
    if not file.exists():
        file.touch(0o600)
        file.write_text(secrets.token_hex(32))
    return f"secret={file}"


def tallyfs_command(program, data, mount, *options):
    """Returns the command of a node that stays in the foreground. `mount` may be None."""
    listed = "," + ",".join(options)
    if ",cluster=" in listed and ",secret=" not in listed:  # Leave no key in /var/lib or HOME.
        options = (*options, key_option(data))
    if mount is None:
        return [program, data, "-f", "-o", ",".join(("nomount", *options))]
    return [program, data, mount, "-f", *(("-o", ",".join(options)) if options else ())]


def etcd_command(program, data, client_port, peer_port, name="default", members=None,
                 listen_port=None):
    """Returns the command of a member of etcd on loopback, which is alone by default.

    `members` has the peer port of each member by name. With `listen_port`, the member listens
    there, and a relay must pass `peer_port` on."""
    def url(port):
        return f"http://127.0.0.1:{port}"

    cluster = ",".join(f"{n}={url(port)}" for n, port in (members or {name: peer_port}).items())
    return [program, "--name", name, "--data-dir", data, "--initial-cluster", cluster,
            "--listen-client-urls", url(client_port), "--advertise-client-urls", url(client_port),
            "--listen-peer-urls", url(listen_port or peer_port),
            "--initial-advertise-peer-urls", url(peer_port)]


def spawn(command, log, **options):
    """Starts a daemon that appends its output to the file `log`. The options go to Popen."""
    with open(log, "ab") as output:
        return subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output,
                                **options)


def status(mount):
    """Returns the fields of a node's @status. Raises OSError while it is not mounted."""
    return dict(re.findall(r"^(\w+): (.*)", Path(mount, "@status").read_text(), re.M))


def stop(process, timeout_s=60):
    """Asks a daemon to exit, and waits for that. tallyfs then unmounts by itself."""
    process.terminate()
    process.wait(timeout_s)


def kill(*processes):
    """Kills daemons, and waits for them. A mount of theirs stays behind."""
    for process in processes:
        process.kill()
        process.wait()
