"""Everyday work on a tree like /etc, as shell scripts."""
import random

from pairs import timed
from runner import scaled


def make_packages(top, count):
    """Makes directories of ten names, of which one is a link. The median file has 1 KB."""
    chance = random.Random(1)
    for i in range(count):
        path = top / f"p{i // 50}/d{i // 10}/f{i}"
        path.parent.mkdir(parents=True, exist_ok=True)
        if i % 10 == 9:
            path.symlink_to(f"f{i - 1}")
        else:
            lines = min(4000, 1 + int(chance.lognormvariate(4, 1.5)))
            path.write_text(f"option{i:04} = on\n" * lines)


def prepare_walks(work):
    """Makes work/etc with 1,000 files. Returns scripts that read a copy of it, named ./etc.

    Half of the files are in conf.d. git keeps its own files on the local disk.
    """
    make_packages(work / "etc", scaled(500))
    (work / "etc/conf.d").mkdir()
    for i in range(scaled(500)):
        (work / f"etc/conf.d/s{i}.conf").write_text(f"location /p{i} {{ return 200 'page'; }}\n")
    git = (f"git --git-dir={work}/git --work-tree=. -c user.name=bench "
           "-c user.email=bench@localhost -c core.checkStat=minimal -c core.trustctime=false")
    timed("find etc -exec touch -hd 2020-01-01 {} +; git init -q --bare git; "
          f"cd etc; {git} add -A; {git} commit -qm all", work)
    return {"ls -lR": "ls -lR etc",
            "grep -r": "grep -rc needle etc || [ $? = 1 ]",
            "git status": f"cd etc; {git} --no-optional-locks status -s",
            "cat conf.d/*": "cat etc/conf.d/*",
            "rsync, no change": f"rsync -a {work}/etc/ etc"}


def prepare_changes(work):
    """Returns scripts that copy and change 100 files. They must run once, in their order."""
    make_packages(work / "part", scaled(100))
    timed("tar cf part.tar -C part .", work)
    return {"cp -a": f"cp -a {work}/part a",
            "tar x": f"mkdir b; tar xf {work}/part.tar -C b",
            "rsync -a": f"rsync -a {work}/part/ c",
            "chmod -R": "chmod -R g+w a",
            "rm -r": "rm -r a",
            "vim": "vim -u NONE -i NONE -N --not-a-term -c 'set backupskip=' -c 'normal ox' -c wq "
                   "b/p0/d0/f0 </dev/null"}
