"""Compares the JSON of tallyctl with tallyctl.1. Usage: json_results.py TALLYCTL DATA"""
import json
import os
import re
import subprocess
import sys
from pathlib import Path

MANUAL = (Path(__file__).parents[3] / "docs/man/tallyctl.1").read_text().replace("\\-", "-")
CLASSES = dict(boolean=[bool], number=[int, float], string=[str], time=[str], object=[dict])


def entries(section):
    text = MANUAL.split(f".SS {section}\n")[1].split("\n.S")[0]
    return {tag: re.findall(r"\w+", fields)
            for tags, fields in re.findall(r"\.B (.*)\n([^.]*)", text) for tag in tags.split(", ")}


RESULTS = entries("Results")
TYPES = {name: kind for kind, names in entries("Types").items() for name in names}


def check_type(value, kind):
    if value is None:
        return
    if kind.startswith("array of "):
        assert type(value) is list, (value, kind)
        for item in value:
            check_type(item, kind.split()[-1][:-1])
        return
    assert type(value) in CLASSES[kind], (value, kind)
    if kind == "time":
        assert re.fullmatch(r"[-\d]{10}T[:\d]{8}\.\d{9}Z", value), value
    if kind == "object":
        assert re.fullmatch("[0-7]{4}", value.get("mode", "0644")), value
        for name, field in value.items():
            check_type(field, TYPES[name])


def ask(line):
    argv = [sys.argv[1], "--endpoints", sys.argv[2], "--timeout=30s", "--json", *line.split()]
    done = subprocess.run(argv, capture_output=True, text=True)
    assert done.stdout, (line, done.stderr)
    value = json.loads(done.stdout)
    check_type(value, "array of objects" if type(value) is list else "object")
    return value


def write(command, arguments, changed=True):
    result = ask(f"{command} {arguments}")
    assert set(result) == set(RESULTS[command]), (command, result)
    assert result["changed"] is changed, (command, arguments, result)
    return result


def preview_and_write(command, arguments, changed=True):
    preview = write(command, arguments + " --dry-run", changed)
    result = write(command, arguments, changed)
    for name in "added", "modified", "deleted", "files":
        assert preview.get(name) == result.get(name), (preview, result)
    return result["revision"]


os.environ["TALLYCTL_STATE"] = os.path.abspath("state")
os.mkdir("src", 0o700)
Path("src/a").write_text("1")
first = preview_and_write("publish", "src --to app")
preview_and_write("publish", "src --to app --wait", False)
Path("src/b").write_text("2")
second = write("publish", "src --to app --confirm 1h")["revision"]
for reader in "status", "status --raw", "status --health", "status --hash", "member list", \
        "log app", "blame app/a", "get app/a", "locks", "lease list":
    ask(reader)
write("confirm", second)
preview_and_write("rollback", f"app {first}")
preview_and_write("rollback", f"app {first}", False)
preview_and_write("undo", "app --wait -m why")
write("put", "k v")
write("del", "k")
preview_and_write("compact", str(first))

preview_and_write("adopt", "src --name copy --no-service --private")
preview_and_write("adopt", "src --name copy --no-service --private", False)
ask("adopt")
preview_and_write("pull", "src", False)
preview_and_write("publish", "src", False)
Path("src/a").write_text("edited")
preview_and_write("publish", "src")
os.environ["VISUAL"] = "echo typed >"
write("edit", "src/a")
write("edit", "src/a", False)
write("put", "copy/a new")
preview_and_write("pull", "src")
write("unadopt", "src")

write("backup", "./saved")
write("snapshot restore", "saved restored")
write("etcd-auth disable", "", False)
write("mirror forget", "--missing", False)
status = ask("status")
write("move-leader", status["leader"], False)
write("move-leader", "n2" if status["leader"] == "n1" else "n1")
write("member update", "n1 " + status["members"][0]["address"], False)
write("member add", "123 127.0.0.1:1 --learner")
write("member remove", "123")
