"""The sweep's workloads for the mount and tallyctl, on a single node. sweep_api.py has their form.

The peer of the mount is a local directory, in which each save is synced as tallyfs does. The peer
of tallyctl is rsync with --checksum, because tallyctl also compares contents."""
import contextlib
import os
from types import SimpleNamespace

from cluster import BUILD, Cluster, run

WORKLOADS, PEERS = {}, {}


def against(peer, *sizes):
    def register(workload):
        WORKLOADS[workload], PEERS[workload] = sizes, peer
        return workload
    return register


@contextlib.contextmanager
def sides(work):
    (work / "disk").mkdir()
    with Cluster(BUILD, size=1) as cluster:
        def tallyctl(*words):
            cluster.tallyctl(*words, env=os.environ | {"TALLYCTL_STATE": str(work / "state")})

        peer = SimpleNamespace(top=work / "disk", work=work / "theirs", servers=[], tallyctl=None,
                               counts_client=True)
        ours = SimpleNamespace(top=cluster.leader.mount, work=work / "ours", tallyctl=tallyctl,
                               servers=[cluster.leader.process], counts_client=True)
        yield lambda workload: {PEERS[workload]: peer, "tallyfs": ours}


def save(path, data):
    with open(path, "wb", buffering=0) as file:
        file.write(data)
        os.fsync(file.fileno())


def new_directory(side, name, turn):
    (top := side.top / f"{name}-{turn}").mkdir()
    return top


def source_tree(side, size):
    """Returns a local tree of `size` files of 1,000 bytes, which the first call makes."""
    top = side.work / f"tree-{size}"
    for i in range(0 if top.exists() else size):
        (top / str(i // 50)).mkdir(parents=True, exist_ok=True)
        (top / f"{i // 50}/{i}").write_text(os.urandom(500).hex())
    return top


def send(side, tree, name):
    if side.tallyctl:
        side.tallyctl("publish", tree, "--to", name)
    else:
        run("rsync", "-a", "--checksum", "--delete", f"{tree}/", side.top / name)


@against("disk", 4096, 60 << 20)
def write(side, name, size, _):
    """write a file of {} bytes"""
    data = os.urandom(size)
    yield
    save(side.top / name, data)
    yield


@against("disk", 4096, 60 << 20)
def read(side, name, size, turn):
    """read a file of {} bytes 10 times"""
    if turn == 0:
        save(side.top / name, os.urandom(size))
    yield
    run("sh", "-c", 'cat "$@" > /dev/null', "sh", *[side.top / name] * 10)
    yield


@against("disk", 20, 200)
def create(side, name, size, turn):
    """create, rename and delete {} files"""
    top = new_directory(side, name, turn)
    yield
    for i in range(size):
        save(top / "new", b"x" * 100)
        os.rename(top / "new", top / str(i))
    for i in range(size):
        os.unlink(top / str(i))
    yield


@against("disk", 200, 5000)
def walk(side, name, size, turn):
    """ls -lR of {} files"""
    if turn == 0:
        send(side, source_tree(side, size), f"tree-{size}")
    yield
    run("ls", "-lR", side.top / f"tree-{size}")
    yield


@against("disk", 190, 1900)
def nest(side, name, size, turn):
    """make {} nested directories"""
    top = new_directory(side, name, turn)
    directory = os.open(top, os.O_PATH)
    yield
    for _ in range(size):
        os.mkdir("d", dir_fd=directory)
        above, directory = directory, os.open("d", os.O_PATH, dir_fd=directory)
        os.close(above)
    yield
    os.close(directory)
    run("rm", "-r", top)


@against("disk", 90, 900)
def link(side, name, size, turn):
    """make {} hard links to a file"""
    top = new_directory(side, name, turn)
    save(top / "file", b"x")
    yield
    for i in range(size):
        os.link(top / "file", top / str(i))
    yield


@against("disk", 100, 1000)
def versions(side, name, size, turn):
    """keep {} versions of a file open"""
    path = new_directory(side, name, turn) / "file"
    yield
    with contextlib.ExitStack() as files:
        for i in range(size):
            if side.tallyctl:
                save(path, b"%d" % i)
            else:  # Only a rename leaves the old version to its readers.
                save(path.with_name("new"), b"%d" % i)
                os.rename(path.with_name("new"), path)
            files.enter_context(open(path, "rb", buffering=0))
    yield


@against("disk", 300, 3000)
def fork(side, name, size, turn):
    """fork with {} unsaved files"""
    top = new_directory(side, name, turn)
    with contextlib.ExitStack() as files:
        for i in range(size):
            files.enter_context(open(top / str(i), "wb", buffering=0)).write(b"x")
        yield
        if (child := os.fork()) == 0:
            os._exit(0)
        os.waitpid(child, 0)
        yield


@against("rsync", 200, 5000)
def publish_new(side, name, size, turn):
    """publish {} new files"""
    tree = source_tree(side, size)
    yield
    send(side, tree, f"{name}-{turn}")
    yield


@against("rsync", 200, 20_000)
def publish_one(side, name, size, turn):
    """publish one change in {} files"""
    tree = source_tree(side, size)
    if turn == 0:
        send(side, tree, f"tree-{size}")
    (tree / "0/0").write_text(os.urandom(500).hex())
    yield
    send(side, tree, f"tree-{size}")
    yield


@against("rsync", 200, 20_000)
def pull_one(side, name, size, turn):
    """pull one change in {} files"""
    copy = source_tree(side, size).with_name(name)
    if turn == 0:
        run("cp", "-a", source_tree(side, size), copy)
        if side.tallyctl:
            copy.chmod(0o700)
            side.tallyctl("adopt", copy, "--name", name, "--private", "--no-service", "--yes")
        else:
            send(side, copy, name)
    save(side.top / name / "0/0", os.urandom(1000))
    yield
    if side.tallyctl:
        side.tallyctl("pull", copy)
    else:
        run("rsync", "-a", "--checksum", "--delete", f"{side.top / name}/", copy)
    yield
