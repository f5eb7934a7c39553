"""Stands in for systemctl on a machine without systemd.

This script runs the commands of the installed units. It does not restart a daemon that has exited.
"""
import glob
import os
import select
import socket
import subprocess
import sys

if sys.argv[1] == "try-restart":
    for running in (file for pattern in sys.argv[2:] for file in glob.glob(f"/run/{pattern}.pid")):
        subprocess.run([sys.argv[0], "restart", running[len("/run/"):-len(".pid")]], check=True)
    sys.exit()

flags = {word for word in sys.argv[1:] if word.startswith("-")}
verb, unit = (word for word in sys.argv[1:] if word not in flags)
assert flags <= {"--now", "--no-block"}, flags
template, instance = unit.split("@")
instance, _, kind = instance.partition(".")
PID, NOTIFY = f"/run/{unit}.pid", f"/run/{unit}.notify"


def assignments(file):
    return [line.strip().replace("%i", instance).split("=", 1)
            for line in open(file) if "=" in line and line[0] != "#"]


lines = assignments(f"/run/tallyfs/lib/systemd/system/{template}@.{kind or 'service'}")
settings = dict(lines)
CONF = settings.get("EnvironmentFile", "").lstrip("-")


def spawn(key, **more):
    environment = {**os.environ,
                   **dict(value.split("=", 1) for name, value in lines if name == "Environment")}
    environment.update(assignments(CONF), **more)
    environment["OPTIONS"] += ",timeout=30s"  # other tests and sanitizers slow these machines down
    journal = os.stat("/run/journal")
    environment["JOURNAL_STREAM"] = f"{journal.st_dev}:{journal.st_ino}"
    words = settings[key].lstrip("-").split()
    output = [(os.POSIX_SPAWN_OPEN, fd, "/run/journal", os.O_WRONLY | os.O_APPEND, 0)
              for fd in (1, 2)]
    return os.posix_spawn(words[0], words, environment, file_actions=output)


def run(key, **more):
    assert os.waitpid(spawn(key, **more), 0)[1] == 0, f"{key} failed"


def supervise(listener, told):
    """Runs the daemon, and returns after it has exited.

    The socket NOTIFY exists until the daemon is ready.
    The symbolic link PID exists until ExecStopPost has run.
    """
    pid = spawn("ExecStart", NOTIFY_SOCKET=NOTIFY)
    os.symlink(str(pid), PID)
    os.close(told)
    ended = os.pidfd_open(pid)
    while ended not in select.select([ended, listener], [], [])[0]:
        message = listener.recv(4096).decode()
        with open("/run/status", "w") as file:
            file.write(message)
        if "READY=1" in message.splitlines():
            os.waitpid(spawn("ExecStartPost"), 0)
            os.unlink(NOTIFY)
    os.waitpid(pid, 0)
    run("ExecStopPost")
    os.unlink(PID)


def pause():
    select.select([], [], [], 0.02)


def systemctl(*words):
    subprocess.run([sys.argv[0], *words], check=True)


def start():
    if settings["Type"] in ("oneshot", "forking"):
        return run("ExecStart")
    if template == "tallyfs":
        systemctl("start", f"tallyfs-keeper@{instance}")
    if not os.path.islink(PID):
        listener = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        listener.bind(NOTIFY)
        spawned, told = os.pipe()
        if os.fork() == 0:
            sys.exit(supervise(listener, told))
        os.close(told)
        os.read(spawned, 1)
    while "--no-block" not in flags and os.path.exists(NOTIFY):
        assert os.path.islink(PID), "the daemon ended before it was ready"
        pause()


def stop_keeper():
    """The node's unit requires that of its keeper, so it stops first."""
    systemctl("stop", f"tallyfs@{instance}")
    data = dict(assignments(CONF))["DATA"]
    found = subprocess.run(["pgrep", "-f", f" --keeper {data}$"], stdout=subprocess.PIPE)
    for pid in map(int, found.stdout.split()):
        ended = os.pidfd_open(pid)
        os.kill(pid, 15)
        select.select([ended], [], [])


def stop():
    if template == "tallyfs-keeper":
        return stop_keeper()
    try:
        os.kill(int(os.readlink(PID)), 15)
    except (FileNotFoundError, ProcessLookupError):
        pass
    while os.path.islink(PID):
        pause()


def reload():
    run("ExecReload", MAINPID=os.readlink(PID))


def status():
    print("activating" if os.path.exists(NOTIFY) else "active", open("/run/status").read())


VERBS = {"start": [start], "stop": [stop], "restart": [stop, start], "reload": [reload],
         "status": [status],
         "enable": [start] if "--now" in flags else [],
         "disable": [stop] if "--now" in flags else []}
if (verb, kind) == ("is-enabled", "timer"):
    sys.exit(1)
for step in VERBS[verb] if kind != "timer" else []:
    step()
