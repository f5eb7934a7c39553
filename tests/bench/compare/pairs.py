"""Measures two sides in turns, and prints their figures and whether an aim is met."""
import operator
import os
import time
from statistics import median, stdev

from cluster import run

PAIRS = int(os.environ.get("PAIRS", 5))
# The aim for speed against the last release.
AS_FAST = ">= 0.95"
verdicts = []


def verdict(what, value, aim):
    """Prints and records whether `value` meets `aim`, which is a text such as ">= 1.8"."""
    relation, bound = aim.split()
    met = {">=": operator.ge, "<=": operator.le, "<": operator.lt}[relation](value, float(bound))
    line = f"{what:<72} {value:9.3f}   aim {aim}: {'met' if met else 'MISSED'}"
    verdicts.append((met, line))
    print(f"    {line}")


def expect_less(what, old, new, aim, labels=("old", "new")):
    """Judges how many times smaller the new figure is, and prints both."""
    verdict(f"{what}, {old:.2f} {labels[0]}, {new:.2f} {labels[1]}; times less",
            old / max(new, 0.001), aim)


def in_turns(sides, measure, count):
    """Returns the figures of `count` runs for each label. The side that goes first alternates."""
    figures = {label: [] for label in sides}
    for turn in range(count):
        for label in reversed(sides) if turn % 2 else sides:
            figures[label].append(measure(sides[label], turn))
    return figures


def ratio_of_rates(sides, rate, count):
    """Returns the median of subject / reference over `count` pairs of calls of rate(side)."""
    reference, subject = in_turns(sides, lambda side, _: rate(side), count).values()
    return median(b / a for a, b in zip(reference, subject))


def expect_mean(title, ratios, aim):
    """Judges the mean of independent ratios, and prints its standard error."""
    error = stdev(ratios) / len(ratios) ** 0.5 if len(ratios) > 1 else float("nan")
    verdict(f"{title}: times as fast (+- {error:.3f})", sum(ratios) / len(ratios), aim)


class Pairs:
    """Calls measure(side, turn) for two sides, in turns, `count` times.

    `sides` maps two labels to what is measured, with the reference first. Each call returns a
    dictionary of figures.
    """

    def __init__(self, title, sides, measure, count=PAIRS):
        self.title = title
        figures = in_turns(sides, measure, count)
        self.reference, self.subject = figures.values()
        print(title)
        for label, runs in figures.items():
            medians = (f"{name}={median(one[name] for one in runs):.3f}" for name in runs[0])
            print(f"    {label:<9}", *medians)

    def ratio(self, name):
        """Returns the median of subject / reference over the pairs."""
        return median(b[name] / a[name] for a, b in zip(self.reference, self.subject))

    def expect_speedup(self, aim):
        verdict(f"{self.title}: times as fast", 1 / self.ratio("seconds"), aim)

    def expect_ratio(self, name, aim):
        verdict(f"{self.title}: ratio of {name}", self.ratio(name), aim)

    def expect_less(self, name, aim):
        old, new = (median(one[name] for one in runs) for runs in (self.reference, self.subject))
        expect_less(f"{self.title}: {name}", old, new, aim)

    def expect(self, name, aim):
        verdict(f"{self.title}: {name}", median(one[name] for one in self.subject), aim)


def timed(script, directory):
    began = time.monotonic()
    run("sh", "-ec", f"exec >/dev/null; {script}", cwd=directory)
    return {"seconds": time.monotonic() - began}


def counted(node, script, entries):
    """Times a shell script in the node's mount, and adds the node's counters for each entry."""
    before = node.counters()
    figures = timed(script, node.mount)
    after = node.counters()
    return figures | {name: (after[name] - before[name]) / entries for name in after}
