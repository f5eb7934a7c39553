"""manuals.py TALLYCTL DATA MOUNT...: checks that the programs, --help, man pages, completion, docs
and the promises in docs/interface.txt agree.

Run it from the root of the source. DATA belongs to a running node named n1. The mounts are
those of n1, another member and a mirror.
Completion is tried in an interactive bash and zsh on a terminal, and in fish.
"""
import glob
import os
import pty
import re
import select
import shlex
import signal
import subprocess
import sys
import time

from pages import section, sections

ROOT, DATA, MOUNTS = os.getcwd(), sys.argv[2], sys.argv[3:]
os.environ.update(PATH=os.path.dirname(os.path.abspath(sys.argv[1])) + ":" + os.environ["PATH"],
                  LC_ALL="C.UTF-8", MANWIDTH="80", TERM="dumb", INPUTRC="/dev/null", HISTFILE="")
# The examples must never reach a real node of this machine.
os.environ["TALLYCTL_ENDPOINTS"] = "*0"
os.environ["TALLYCTL_STATE"] = DATA + ".no-copies"
failures = []


def same(what, found, wanted):
    if found != wanted:
        sets = isinstance(wanted, set)
        failures.append(f"{what}: lacks {sorted(wanted - found)}, "
                        f"has extra {sorted(found - wanted)}"
                        if sets else f"{what}: {found!r}, not {wanted!r}")


def run(*argv):
    return subprocess.run(argv, stdin=subprocess.DEVNULL, capture_output=True, text=True,
                          timeout=60)


def read(name):
    with open(name, encoding="utf-8") as file:
        return file.read()


def find(pattern, text):
    return set(re.findall(pattern, text, re.M))


def long_options(text):
    return find(r"--[a-z][a-z-]*", text)


def man_entries(page, section):
    """The tagged paragraphs of a section, as {tag: text}."""
    text = re.sub(r"\\f[BIR]", "", read("docs/man/" + page)).replace("\\-", "-")
    text = text.replace("\\\n", "")  # A backslash at the end of a line continues the line.
    text = text.split(f"\n.SH {section}\n")[1].split("\n.SH ")[0]
    return dict(entry.split("\n", 1) for entry in text.split(".TP\n")[1:])


def actions(command):
    """What `tallyctl member` and the like take as their first word."""
    return find(r"(?:^| \| )([a-z]+)", USAGE[command])


DOCUMENTS = glob.glob("*.md") + glob.glob("docs/**/*.md", recursive=True)
# The pages that are built into tallyctl.
PAGES = {name[5:-3] for name in glob.glob("docs/*.md")} - {"architecture", "CONTRIBUTING"}
MANUAL = "".join(read(f"docs/{page}.md") for page in sorted(PAGES))
HELP = run("tallyctl", "help", "all").stdout
COMMON = long_options(HELP)
COMMANDS = {name: run("tallyctl", name, "--help").stdout
            for name in find(r"^  ([a-z][a-z-]*) ", HELP)}
USAGE = {name: " | ".join(" ".join(form.split()[2:])
                          for form in re.split(r"usage:| or:", text.split("\n\n")[0])[1:])
         for name, text in COMMANDS.items()}
SOURCES = sorted(name for layer in ("base", "raft", "store", "fs", "cmd", "ext")
                 for name in glob.glob(layer + "/**/*.[ch]", recursive=True))
# The tables of tallyctl's commands and options, and the macros with their shared parts.
TABLE = (r"(?ms)^(?:static )?const struct ctl_(?:command \w+|option \w+\[\]) = \{.*?^\};"
         r"|^#define (?:SETUP|COMMIT|HISTORY)_(?:OPTIONS|HELP|CONSISTENCY)\b.*?[^\\]$")
ROWS = {row for name in SOURCES for table in find(TABLE, read(name))
        for row in find(r'\{"([a-z-]+)",\s+(NULL|"[^"]+"),[\s\\]+"', table)}
PARSED = {"--" + name for name, _ in ROWS}
# Each command is run with each option. A sanitized program starts slowly, so it gets a tenth.
TRIED = set(sorted(PARSED - COMMON)[::10 if "ASAN_OPTIONS" in os.environ else 1])
WITH_VALUE = {"--" + name for name, value in ROWS if value != "NULL"}
MOUNT_HELP = run("tallyfs", "-h").stdout
MOUNT_OPTIONS = find(r'\{"(\w+)", set_', read("cmd/tallyfs/option_table.c"))
MOUNT_FLAGS = find(r"(?:^  |   )(-\w)  ", MOUNT_HELP) | {"-o", "--help", "--version"}
CHOICES = {name: set(values.split("|"))
           for name, values in find(r"^  (\w+)=(\w+\|\S+)", MOUNT_HELP)}


def accepts(words, option):
    """Whether a valid command line is still no usage error with this option."""
    if option in WITH_VALUE:
        option += "=serial" if option == "--consistency" else "=1"
    said = run("tallyctl", option, *words).stderr
    return not said.startswith(f"tallyctl: {option.split('=')[0]}: unknown option: ")


def check_groups():
    """The help and the man page have the same groups of commands, in the same order."""
    page = read("docs/man/tallyctl.1").replace("\\-", "-").split("\n.SH COMMANDS\n")[1]
    same("the groups of tallyctl help all",
         [(title, re.findall(r"^  (\S+)", lines, re.M))
          for title, lines in re.findall(r"^(.+):\n((?:  [a-z].*\n)+)", HELP, re.M)],
         [(group.split("\n")[0], list(dict.fromkeys(re.findall(r"\.TP\n\\fB([a-z-]+)", group))))
          for group in page.split("\n.SH ")[0].split(".SS ")[1:]])


def check_command(name, tags):
    options = long_options(USAGE[name])
    text, example = COMMANDS[name].split("\nExample:\n")
    same(f"{name} --help", find(r"^  (--[a-z-]+)", text), options)
    same(f"tallyctl.1, {name}", long_options(" ".join(tags)), options)
    same(f"tallyctl.1, {name}", find(r"^\S+ ([a-z]+)", "\n".join(tags)), actions(name))
    words = shlex.split(example.split("\n")[0].split("tallyctl ", 1)[1].split(" | ")[0])
    same(f"the example of {name}", words[0], name)
    # A valid command line gets as far as the malformed endpoint. These can act without one.
    offline = "init", "join", "recover", "renumber", "pull", "unadopt", "hold", "lock"
    if name not in offline and words[:2] != ["snapshot", "restore"]:
        same(f"the example of {name}",
             run("tallyctl", *words).stderr[:23], 'tallyctl: endpoint "*0"')
        # del takes etcdctl's --prefix only to answer that it needs --recursive.
        wanted = options | ({"--prefix"} if name == "del" else set())
        same(f"the options that {name} accepts",
             {option for option in wanted | TRIED if accepts(words, option)}, wanted)


def check_tallyctl():
    check_groups()
    tags = man_entries("tallyctl.1", "COMMANDS")
    same("tallyctl help all", COMMON | long_options(" ".join(USAGE.values())), PARSED)
    same("tallyctl.1", long_options(" ".join(man_entries("tallyctl.1", "OPTIONS"))), COMMON)
    same("tallyctl.1", {tag.split()[0] for tag in tags}, set(COMMANDS))
    same("the manual", long_options(MANUAL) & PARSED, PARSED)
    same("the manual",
         find(r"tallyctl (?:--\S+ \S+ )*([a-z-]+)", MANUAL) & set(COMMANDS), set(COMMANDS))
    for name in COMMANDS:
        check_command(name, [tag for tag in tags if tag.split()[0] == name])


def check_page(page, name):
    """A page has all its words and its code, but no markup, and only code exceeds 80 columns."""
    shown = run("tallyctl", "help", name).stdout
    fenced = find(".+", read(page)) - find(".+", prose(page))
    # After a list item, an indented block continues the item. Elsewhere it is code.
    indented = find(".+", "".join(
        find(r"\n\n(?![-*\d ])(?:\w.*\n)+\n((?:    .+\n)+)", prose(page))))
    code = fenced | find(r"^    .+", read(page))
    same(f"wide lines in help {name}", find(r"^.{81,}", shown) - code, set())
    same(f"markup in help {name}", find(r"^\|.*\|$|^.*\]\([\w./#:-]+\).*", shown) - code, set())
    same(f"help {name}",
         {line for line in (fenced | indented) - find(".+", shown) if "```" not in line}, set())
    words = find(r"\w+", re.sub(r"\]\(.*?\)|```\w*", " ", read(page)))
    same(f"help {name}", find(r"\w+", shown) & words, words)


def first_line(*words):
    return run("tallyctl", "help", *words).stdout.split("\n")[0]


def check_search():
    """The words of a heading find that section, whatever their case and order."""
    same("the best topic for a heading", first_line("MAJORITY", "LOST"),
         "tallyctl help lost-majority-no-quorum: Lost majority: no quorum")
    same("the best topic for quorum", "lost-majority" in run("tallyctl", "help", "quorum").stdout,
         True)
    same("the best topic for setup", first_line("setup"),
         "tallyctl help set-up-cluster: Set up a cluster")
    same("a search that finds one section shows it", first_line("erasing", "a", "secret"),
         "Erase a secret")
    same("help failed save finds the unsaved files",
         "help unsaved-files:" in run("tallyctl", "help", "failed", "save").stdout, True)
    same('help ACL finds the word, and not "a cluster"',
         find("owners|set-up-cluster", run("tallyctl", "help", "ACL").stdout), {"owners"})
    for word, topic in ("discovery", "ephemeral-files"), ("Consul", "programs"), ("sqlite", "data"):
        same(f"help {word} finds {topic}",
             f"tallyctl help {topic}" in run("tallyctl", "help", word).stdout, True)
    same("a word that begins a heading also names other topics",
         "consistency" in run("tallyctl", "help", "stale").stdout.split("More topics:")[-1], True)
    for word in "quorum", "firewall", "fstab", "worldreadable":
        found = run("tallyctl", "help", word)
        same(f"help {word}", (found.returncode, find(r"^.{81,}", found.stdout)), (0, set()))


def check_topics():
    """Each heading has a topic of its own, and the topics of 0.9.0 still lead to their text."""
    listed = run("tallyctl", "help", "topics").stdout
    names = find(r"^  (\S+):", listed) | set(" ".join(find(r"^      .*", listed)).split())
    same("the headings that topics lead to", sorted(map(first_line, names - {"recipes"})),
         sorted(heading for page in PAGES for _, heading, _ in sections(page)))
    for topic, heading in {
            "by-hand": "By hand", "change-address": "Change an address",
            "consistency": "Consistency", "containers": "Containers",
            "copies": "The rules of copies", "databases": "Databases",
            "differences": "Differences from a local disk", "disk-space": "Disk space",
            "docs/etcd-auth": "etcd auth: users and roles", "errors": "Errors",
            "failures": "Failures and troubleshooting", "find-a-fault": "Find a fault",
            "keys": "Keys", "lost-majority": "Lost majority: no quorum", "monitoring": "Monitoring",
            "nginx": "nginx with a rolling reload", "open-files": "Open files",
            "old-versions": "Old versions and permissions", "paths": "Paths to old versions",
            "patroni": "Patroni", "poison-entry": "Poison entry: all members crash",
            "reload": "Reload a service", "examples/recipes": "Recipes by example",
            "reference/mirrors": "Mirrors: read-only machines", "replace": "Replace a machine",
            "resources": "Resources", "restart": "Restart a node", "restore": "Restore a backup",
            "saves": "Saves", "security-details": "Security details",
            "services": "Services and boot order", "set-up": "Set up a cluster",
            "speed": "Speed and tuning", "stability": "Stability",
            "tasks/adopt": "Adopting files in /etc", "tasks/backup": "Backup",
            "tasks/locks": "Locks", "tasks/undo": "Undo a change", "two-machines": "Two machines",
            "uninstall": "Uninstall", "docs/tasks/upgrade.md": "Upgrading"}.items():
        same(f"help {topic}", first_line(topic), heading)
    shown = run("tallyctl", "help", "two-machines").stdout
    same("a section has its subsections, and no more",
         find(r"^(Split brain|Remove a machine)$", shown), {"Split brain"})
    same("links name their section", find(r"\(help (kept-data|move-data-aside)\)",
                                          " ".join(shown.split())),
         {"kept-data", "move-data-aside"})
    for name, text in messages():
        for heading, topic in find(r'(?:\\"([\w ]+)\\" in )?tallyctl help ([a-z][a-z/-]*)', text):
            # The exit status would prove nothing, because a search succeeds too.
            shown = run("tallyctl", "help", topic).stdout if topic != "recipes/" else "usage: "
            same(f"{name}: help {topic} exists", bool(re.match(r"usage: |.*\n=+\n", shown)), True)
            same(f"{name}: help {topic} has {heading}", not heading or f"\n{heading}\n=" in shown,
                 True)


def check_help():
    """All help fits 80 columns, and a topic has the code of its page."""
    listed = run("tallyctl", "help", "topics").stdout
    short = run("tallyctl", "help").stdout
    same("help fits one screen", short.count("\n") < 24, True)
    same("tallyctl without arguments", run("tallyctl").stderr, short)
    texts = {"help": short, "help all": HELP, "topics": listed, "tallyfs": MOUNT_HELP,
             "recipes": run("tallyctl", "help", "recipes").stdout, **COMMANDS}
    for name in set(COMMANDS) - {"on-change", "publish"}:  # These take any number of arguments.
        texts["usage of " + name] = run("tallyctl", name, *"123456789").stderr
    for name, text in texts.items():
        same(f"wide lines in {name}", find(r"^.{81,}", text), set())
    for page in PAGES:
        check_page(f"docs/{page}.md", f"docs/{page}")


def check_commands_in_docs():
    for doc in DOCUMENTS:
        for name, rest in find(r"(?:^    |[$#] |`)tallyctl (?:--[a-z]+ [^\s`]+ )*"
                               r"([a-z][a-z-]*)([^`#|;&\n]*)", read(doc)):
            same(f"{doc}: tallyctl", {name} - set(COMMANDS) - {"help", "version"}, set())
            used = long_options(rest.split(" -- ")[0])
            same(f"{doc}: tallyctl {name}",
                 used - COMMON - long_options(USAGE.get(name, "")), set())


def prose(doc):
    return re.sub(r"^```.*?^```", "", read(doc), flags=re.M | re.S)


def anchors(doc):
    """The anchors of a document's headings, as GitHub forms them."""
    return {re.sub(r"[^\w -]", "", title).lower().replace(" ", "-")
            for title in find(r"^#+ (.*)", prose(doc))}


def link_targets(doc):
    """Yields the file that each relative link leads to, and reports those that lead nowhere."""
    for link in find(r"\]\((?!\w+:)([^)\s]+)\)", prose(doc)):
        name, _, anchor = link.partition("#")
        target = os.path.normpath(os.path.join(os.path.dirname(doc), name)) if name else doc
        if not os.path.exists(target) or anchor and anchor not in anchors(target):
            failures.append(f"{doc}: the link {link} leads nowhere")
        yield target


def check_links():
    """Each relative link resolves, and so does each page that a message names."""
    linked = set()
    for doc in DOCUMENTS:
        for target in link_targets(doc):
            if "/" in target and not target.startswith("docs/"):
                failures.append(f"{doc}: a link leads to {target}, which the package lacks")
            if doc == "README.md":
                linked.add(target)
    pages = set(glob.glob("docs/*.md"))
    same("the links of README.md", linked & pages, pages)
    for name, text in messages():
        for page in find(r"[\w/-]+\.md\b", text):
            same(f"{name}: {page} exists", os.path.exists(page), True)


def check_folders():
    """A folder with C code has a README, or the nearest one above names it. Their links resolve."""
    files = [name for layer in "base raft store fs cmd ext tests".split()
             for name in glob.glob(layer + "/**/*.*", recursive=True)]
    for doc in (name for name in files if name.endswith(".md")):
        list(link_targets(doc))
    # The row of unit tests in tests/README.md stands for all of their folders.
    code = [name for name in files if name.endswith((".c", ".h")) and "tests/unit/" not in name]
    for folder in sorted(set(map(os.path.dirname, code))):
        above = folder
        while above and not os.path.exists(above + "/README.md"):
            above = os.path.dirname(above)
        name = os.path.relpath(folder, above or ".")
        if above != folder and not find(rf"[`\[(]{name}[/`\]]", read(f"./{above}/README.md")):
            failures.append(f"{above}/README.md does not describe {name}/")
    for name in code:
        for doc in find(r"\b(?:base|raft|store|fs|cmd|ext|tests)/[\w/]*\.md\b", read(name)):
            same(f"{name}: {doc} exists", os.path.exists(doc), True)


def messages():
    """The string constants of the programs, without the help texts of tallyctl."""
    for name in SOURCES:
        for parts in find(r"(?s:/\*.*?\*/)|'(?:\\.|[^'])'"
                          r'|((?:"(?:\\.|[^"\\])*"(?:[\s\\]|PRI\w+)*)+)',
                          re.sub(TABLE, "", read(name))):
            yield name, "".join(re.findall(r'"((?:\\.|[^"\\])*)"', parts))


def check_commands_in_messages():
    """Each command that a message proposes is complete, so it gets as far as its dead endpoint."""
    verbs = "|".join(set().union(*map(actions, COMMANDS)))
    argument = r"/|--consistency serial|--?[a-z][a-z-]*|[A-Z][A-Z:]+|%[\w.*]*"
    # These texts only name commands, or describe them. init would also act without an endpoint.
    others = "tallyctl init or join", "tallyctl join, leave and", "usage: tally"
    lines = {(name, line) for name, text in messages() if not any(o in text for o in others)
             for line in find(rf"tallyctl (?:--endpoints %s )?"
                              rf"([a-z][a-z-]*(?: (?:{verbs})\b)?(?: (?:{argument}))*)", text)}
    same("messages that propose a command", len(lines) > 40, True)
    for name, line in sorted(lines):
        line = line.replace("help %s", "help status")
        words = re.sub(r"%\S*|[A-Z][A-Z:]+", "1", line.replace("HOST:PORT", "[::1]:1")).split()
        said = run("tallyctl", "--endpoints", "127.0.0.1:1", "--timeout", "1ms", *words).stderr
        same(f"{name}: tallyctl {line}",
             find(r"^tallyctl: (?:usage: |\S+: no such command|\S+: removed in|-).*", said), set())


def check_mount_options():
    entries = man_entries("tallyfs.8", "MOUNT OPTIONS")
    rows = find(r"^\| (`.*?) \|(.*?)\|(.*)", read("docs/options.md"))
    listed = "\n".join(find(r"^  (\S+(?: \S+)*)", MOUNT_HELP.split("\noptions")[1]))
    own = MOUNT_OPTIONS - {"rw", "acl", "remount"}  # known from mount(8)
    same("tallyfs.8", find(r"(?:^|, )(\w+)", "\n".join(entries)), MOUNT_OPTIONS)
    same("tallyfs -h", find(r"(?:^|, )(?!and )(\w+)", listed), own)
    same("options.md", find(r"`(\w+)", " ".join(row[0] for row in rows)), own)
    man = {tag.split("=")[0]: tag + "\n" + text for tag, text in entries.items()}
    for names, defaults, meaning in rows:
        for name, default in zip(re.findall(r"`(\w+)", names), defaults.strip(" `").split(", ")):
            if default not in ("", "none", "off") and " " not in default:
                same(f"tallyfs.8, default of {name}",
                     find(r"The default is (\S+)\.", man.get(name, "")), {default})
                same(f"tallyfs -h, default of {name}",
                     find(rf"\b{name}=.*(?:\n   .*)?[( ]({default})[,;)]", MOUNT_HELP), {default})
            if name in CHOICES:
                same(f"options.md, {name}", find(r"`([\w-]+)`", meaning), CHOICES[name])
                same(f"tallyfs.8, {name}",
                     find(r"[=|]([\w-]+)", man[name].split("\n")[0]), CHOICES[name])


def check_pages():
    for page in glob.glob("docs/man/*"):
        shown = run("man", "--warnings=w", "-E", "UTF-8", "-l", page)
        same(f"man {page}",
             (shown.returncode, shown.stderr, "SEE ALSO" in shown.stdout), (0, "", True))
    for page, source, pattern in (
            ("tallyfs.8", "cmd/tallyfs/options.c", r'getopt_long\(argc, argv, "(.*?)"'),
            ("mount.tallyfs.8", "cmd/packaging/system/mount.tallyfs", r"getopts (\S+)")):
        letters = find(r"\w", re.search(pattern, read(source))[1]) | {"h"}
        same(page, find(r"-(\w)\b", " ".join(man_entries(page, "OPTIONS"))), letters)
        if page == "tallyfs.8":
            same("tallyfs -h", find(r"^-(\w)", "\n".join(MOUNT_FLAGS)), letters)


def promised(section, real):
    """Requires a section of interface.txt to list exactly `real`. Returns the promised lines."""
    text = read("docs/interface.txt").split(f"[{section}]\n")[1].split("\n[")[0]
    lines = find(r"^[^#\n].*", text)
    same(f"interface.txt, [{section}]", {line.lstrip("! ") for line in lines}, real)
    return {line for line in lines if not line.startswith("!")}


def documented(what, names, text):
    same(f"the documentation of {what}", names & find(r"[\w@-]+", text), names)


def first_words(lines):
    return {line.split()[0] for line in lines}


def c_table(source, name):
    return re.search(rf"\b{name}\[\w*\] = \{{(.*?)\}};", read(source), re.S)[1]


def check_promised_commands():
    """check_tallyctl and check_mount_options compare the same sets with the manual."""
    promised("commands", set(COMMANDS) | {f"{name} {action}" for name in COMMANDS
                                          for action in actions(name)})
    promised("options", {f"* {option}" for option in COMMON}
             | {f"{name} {option}" for name in COMMANDS for option in long_options(USAGE[name])})
    promised("mount options", MOUNT_OPTIONS | MOUNT_FLAGS
             | {f"{name}={value}" for name in CHOICES for value in CHOICES[name]})


def check_promised_files():
    system, options = "cmd/packaging/system/", "ext/adopt/copy/options.c"
    files = "\n".join(tag + " " + text for page in ("tallyfs.8", "tallyctl.1")
                      for tag, text in man_entries(page, "FILES").items())
    units = find(r"tallyfs[a-z-]*@\.\w+", files.replace("@NAME", "@"))
    same("the units in the man pages", units,
         promised("units", {name for name in os.listdir(system) if "@" in name}))
    variables = find(r"\$\{?([A-Z_]+)", read(system + "service")) - {"MAINPID"}
    same("the units' keys in the man pages", find(r"\b([A-Z_]+)=", files),
         promised("keys of units", variables))
    same("the copies' keys in the man pages", find(r"([a-z-]+) =", files),
         promised("keys of copies",  # "recipe" is only for definitions.
                  find(r'"(.+?)"', c_table(options, "file_keys")) - {"recipe"}))


def check_promised_health():
    tables = "".join(find(r"^\| `health_code` .*\n((?:\|.*\n)+)", MANUAL))
    same("the manual's health codes",
         find(r"`(\w+)`", " ".join(find(r"^\|(.*?)\|", tables))) | {"ok"},
         promised("health codes", find(r'"(\w+)"', c_table("store/health_code.c", "names"))))


def read_metrics():
    """The metrics of all nodes, while an on-change runs so that every family has a sample."""
    with subprocess.Popen(["tallyctl", "--endpoints", DATA, "on-change", "conf", "--", "true"],
                          stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as watcher:
        try:
            for _ in range(600):
                text = "".join(read(mount + "/@metrics") for mount in MOUNTS)
                if "copy_state{" in text and "raft_peer_heard{" in text:
                    break
                time.sleep(0.1)
        finally:
            watcher.terminate()
    return text


def check_promised_metrics():
    text, real = read_metrics(), set()
    for name, kind in find(r"^# TYPE (\w+) (\w+)", text):
        labels = find(r'(\w+)="', " ".join(find(rf"^{name}(?:_count)?\{{.*", text)))
        real.add(" ".join([name, kind, *sorted(labels)]))
    pages = glob.glob("docs/*.*") + glob.glob("docs/man/*")
    pages.remove("docs/interface.txt")
    named = find(r"\b(tallyfs_\w+?)(?:_bucket)?\b", MANUAL + "".join(map(read, pages)))
    # The manual names tallyfs_settled only to warn against it.
    same("the metrics in the manual, alerts and dashboard", named - {"tallyfs_settled"},
         first_words(promised("metrics", real)))


def check_promised_fields():
    """tallyctl itself refuses to print a field that differs from the table in fields.c."""
    types = {name: re.sub(r"^(\w+s)$", r"array of \1", kind.lower())
             for kind, names in find(r"\[VALUE_(\w+)\] =([^[]+)",
                                     c_table("cmd/tallyctl/fields.c", "names"))
             for name in find(r"\w+", names)}
    real = {f"{name} {kind}" for name, kind in types.items()}
    promised("JSON fields", real)
    entries = {tag.removeprefix(".B "): find(r"\w+", text.split("\n.")[0])
               for tag, text in man_entries("tallyctl.1", "JSON OUTPUT").items()}
    same("tallyctl.1, types",
         {f"{name} {kind}" for kind in set(types.values()) for name in entries.pop(kind)}, real)
    promised("JSON results", {f"{command} .{name}" for tag, names in entries.items()
                              for command in tag.split(", ") for name in names})
    status = "".join(read(mount + "/@status") for mount in MOUNTS)
    for name, value in find(r"^(\w+): (.*)", status):
        if types.get(name) == "number":
            same(f"{name} in @status is a number", bool(re.fullmatch(r"[\d.]+", value)), True)
    # Some fields appear only in certain states.
    names = find(r"^\w+", status) | find(r'\(out, "(\w+):', read("store/replica/status_io.c"))
    fields = promised("status fields", {f"{name} {types.get(name)}" for name in names})
    documented("status fields", first_words(fields), " ".join(find(r"`(\w+)`", MANUAL)))


# In both shells Ctrl-A inserts all matches, and Ctrl-T prints the line and clears it.
SETUP = {
    "bash --norc": r"""
        for file in "$ROOT"/cmd/packaging/completion/*.bash; do . "$file"; done
        show() { printf '<<%s>>\n' "$READLINE_LINE"; READLINE_LINE=; }
        bind '"\C-a": insert-completions'; bind -x '"\C-t": show'""",
    "zsh -f": r"""
        fpath=("$ROOT/cmd/packaging/completion" $fpath); autoload compinit; compinit -u -D
        show() { printf '<<%s>>\n' "$BUFFER"; BUFFER=; }; zle -N show
        zle -C all complete-word _generic
        zstyle ':completion:all:*' completer _all_matches _complete; """
    r"""zstyle ':completion:all:*' insert true
        bindkey -e; bindkey '^A' all '^T' show""",
}


class Shell:
    def __init__(self, command, directory):
        self.name = command.split()[0]
        self.pid, self.fd = pty.fork()
        if self.pid == 0:
            os.chdir(directory)
            os.execvpe(self.name, command.split(),
                       dict(os.environ, ROOT=ROOT, SETUP=SETUP[command]))

    def type(self, keys):
        os.write(self.fd, keys.encode())
        text = b""
        while not (line := re.search(rb"<<(.*)>>", text)):
            assert select.select([self.fd], [], [], 60)[0], (
                f"{self.name} hangs after {keys!r}: {text}")
            text += os.read(self.fd, 65536)
        return line[1].decode()

    def offers(self, line, typed, wanted):
        found = self.type(f"{line} {typed}\x01\x14")[len(line):]
        same(f"{self.name}, {line} {typed}", find(r"[\w-]+", found), wanted)

    def completes(self, line, rest):
        same(self.name, self.type(line + "\t\x14").rstrip(" ,"), line + rest)


class Fish:
    def candidates(self, line):
        script = 'source $argv[1]; cd $argv[2]; complete -C "$argv[3]"'
        shown = run("fish", "--no-config", "-c", script, "cmd/packaging/completion/tallyfs.fish",
                    DATA + ".empty", line)
        return find(r"^[^\t\n]+", shown.stdout)

    def offers(self, line, typed, wanted):
        found = self.candidates(f"{line} {typed}")
        same(f"fish, {line} {typed}", {word.rstrip("=") for word in found}, wanted)

    def completes(self, line, rest):
        same(f"fish, {line}", os.path.commonprefix(list(self.candidates(line))),
             shlex.split(line + rest)[-1])


def check_completion(shell):
    shell.offers("tallyctl", "", set(COMMANDS) | {"help"})
    shell.completes("tallyctl help lost-m", "ajority-no-quorum")
    shell.offers("tallyctl help", "al", {"all", "alerts", "all-addresses-at-once"})
    for name in COMMANDS:
        shell.offers(f"tallyctl {name}", "--", COMMON | long_options(USAGE[name]))
        if actions(name):
            shell.offers(f"tallyctl {name}", "", actions(name))
    shell.offers("tallyfs a b", "-", MOUNT_FLAGS)
    shell.offers("tallyfs a b -o", "", MOUNT_OPTIONS)
    for name, values in CHOICES.items():
        for value in values:
            # "names-now" has to be typed beyond "names".
            typed = max([2, *(len(other) + 1 for other in values - {value}
                              if value.startswith(other))])
            shell.completes(f"tallyfs a b -o ro,{name}={value[:typed]}", value[typed:])
    shell.completes("tallyfs a b -o listen=h:1,ro,quo", "ta=")
    shell.completes("tallyfs a b -o secret=/dev/nul", "l")
    shell.completes("tallyfs /pro", "c/")
    shell.completes("tallyctl --endpoints h:1,h:2 --output=json sna", "pshot")
    shell.completes("tallyctl status --output=j", "son")
    shell.completes("tallyctl snapshot save /dev/nul", "l")
    shell.completes("tallyctl log /dev/nul", "l")
    shell.completes("tallyctl get /dev/nul", "l")
    shell.completes("tallyctl on-change a tallyf", "s")
    shell.completes("tallyctl on-change a --settle 2s -- tallyf", "s")
    # By default, completion gives up after a second, which a loaded machine can take.
    shell.offers(f"tallyctl --timeout 30s --endpoints {DATA} member remove", "n", {"n1", "n2"})
    shell.completes(f"tallyctl --timeout 30s --endpoints {DATA} get c", "onf/")
    shell.completes(f"tallyctl --timeout 30s get --endpoints={DATA} conf/a", r"\ \$\(id\)")


def check_shells():
    os.mkdir(DATA + ".empty")
    for key in "conf/a $(id)", "conf/a\x1b[2J", "conf/b":
        same("put",
             run("tallyctl", "--endpoints", DATA, "--timeout", "30s", "put", key, "x").returncode,
             0)
    check_completion(Fish())
    for command in SETUP:
        shell = Shell(command, DATA + ".empty")
        try:
            shell.type('eval "$SETUP"\n\x14')
            check_completion(shell)
        finally:
            os.kill(shell.pid, signal.SIGKILL)
            os.waitpid(shell.pid, 0)


def check_tour():
    """Each function and struct of the tour must be defined in a file that its step names."""
    tour = section("architecture", "Tour of a read") + section("architecture", "Tour of a save")
    steps = re.split(r"\n\n|\n(?=\d+\. |\* )", tour)
    same("the tour names functions", any("()`" in step for step in steps), True)
    for step in steps:
        files = find(r"`([\w/]+\.\w+)`", step)
        same("files of the tour", set(filter(os.path.exists, files)), files)
        code = "".join(read(name) for name in files if os.path.exists(name))
        named = find(r"`(\w+)\(\)`", step) | find(r"`(struct \w+)`\s+\(", step)
        defined = find(r"^\w[^=;(\n]*?\b(\w+)\(", code) | find(r"^(struct \w+) {", code)
        same(f"the tour's {sorted(files)}", named & defined, named)


for check in (check_tallyctl, check_commands_in_docs, check_links, check_commands_in_messages,
              check_help, check_search, check_topics, check_mount_options, check_pages,
              check_shells, check_promised_commands, check_promised_files, check_promised_health,
              check_promised_metrics, check_promised_fields, check_tour, check_folders):
    check()
sys.exit("\n".join(failures) or 0)
