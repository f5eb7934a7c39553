"""Counts the bytes that a mirror receives for one changed line, against the last release."""
import functools
import random

from cluster import BASELINE, BUILD, Unmeasured, run, wait_for
from fleet import Fleet, Mirror, cpu_ms
from pairs import verdict
from runner import scaled

NEIGHBOURS = 50


def hosts(size, chance):
    """Returns the lines of a hosts file. Their random names compress badly."""
    return [b"10.%d.%d.%d h%011x.example.org\n" % (*i.to_bytes(3, "big"), chance.getrandbits(44))
            for i in range(size // 37)]


def edit(lines, turn, chance):
    """Inserts, lengthens or deletes a line, so that all later bytes move."""
    at = chance.randrange(len(lines))
    lines[at:at + 1] = ([b"# note\n", lines[at]], [b"# " + lines[at]], [])[turn % 3]


def in_place(_, source, file):
    file.write_bytes(source.read_bytes())


def by_rename(fleet, source, file):
    in_place(fleet, source, file.with_name("sedA1b2C3"))
    file.with_name("sedA1b2C3").rename(file)


def by_rsync(_, source, file):
    run("rsync", "--ignore-times", source, file)


def as_vim(fleet, source, file):
    backup = file.rename(f"{file}~")
    in_place(fleet, source, file)
    backup.unlink()


def by_publish(fleet, source, _):
    fleet.tallyctl("publish", source.parent, "--to", "etc")


def measure(build, size, saves):
    """Returns the mirror's bytes and the member's processor time for each way to save."""
    chance, figures = random.Random(1), {}
    with Fleet(build=build, size=1) as fleet:
        source, lines = fleet.dir / "etc/hosts", hosts(size, chance)
        source.parent.mkdir()
        source.write_bytes(b"".join(lines))
        for i in range(NEIGHBOURS):
            other = hosts(chance.randrange(5000, 200_000), chance)
            source.with_name(f"other{i}").write_bytes(b"".join(other))
        fleet.publish(source.parent, "etc")
        mirror = Mirror(fleet, fleet.key("web", "etc"), [fleet.leader.client])
        mirror.start()

        def received():
            wait_for("the mirror", functools.partial(mirror.has_revision, fleet.revision()))
            if (mirror.mount / "etc/hosts").read_bytes() != source.read_bytes():
                raise Unmeasured("the mirror has another file than the member")
            return int(mirror.status()["received_bytes"])

        for save in in_place, by_rename, by_rsync, as_vim, by_publish:
            first, began_ms = received(), cpu_ms(fleet.leader)
            for turn in range(saves):
                edit(lines, turn, chance)
                source.write_bytes(b"".join(lines))
                save(fleet, source, fleet.leader.mount / "etc/hosts")
                last = received()
            figures[save.__name__.replace("_", " ")] = (
                (last - first) / saves, (cpu_ms(fleet.leader) - began_ms) / saves)
    return figures


def deltas(_):
    for name, size, saves in ("100 KB", 100_000, scaled(30)), ("5 MB", 5_000_000, scaled(6)):
        old, new = measure(BASELINE, size, saves), measure(BUILD, size, saves)
        for how in new:
            print(f"a line in {name}, saved {how}")
            for label, (count, ms) in ("old", old[how]), ("new", new[how]):
                print(f"    {label:<9} bytes={count:.0f} member_cpu_ms={ms:.2f}")
            verdict(f"{name} {how}: times fewer bytes", old[how][0] / new[how][0], ">= 0.95")
