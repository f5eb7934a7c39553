"""monitoring.py LEADER MIRROR: checks the alert rules and the dashboard against real metrics.

The files LEADER and MIRROR contain the /metrics of a leader and of a mirror.
"""
import json
import os
import re
import subprocess
import sys
from pathlib import Path

DOCS = Path(__file__).resolve().parents[2] / "docs"
RULES = DOCS / "prometheus-alerts.yml"
# cmd/packaging/deps.sh unpacks promtool here.
os.environ["PATH"] = f"{DOCS.parent}/build-prometheus/usr/bin:{os.environ['PATH']}"

COPY = r'tallyfs_copy_state{copy="a\"b",state="%s"}'
# For each alert: the series that a fault changes, and their values in the notation of promtool.
FAULTS = {
    "TallyfsDown": ("up{", "0+0x20"),
    "TallyfsNoLeader": ("tallyfs_raft_has_leader", "0+0x20"),
    "TallyfsUnhealthy": ("tallyfs_healthy", "0+0x20"),
    "TallyfsSaveDropped": ('tallyfs_dropped_saves_total{reason="refused"}', "0+0x9 1+0x10"),
    "TallyfsMemberSilent": ("tallyfs_raft_peer_heard", "0+0x20"),
    "TallyfsAlone": ("tallyfs_alone", "1+0x20"),
    "TallyfsMemberBehind": ("tallyfs_raft_commit_index", "5000+0x20"),
    "TallyfsLeaderChangesOften": ("tallyfs_raft_leader_changes_total", "0+1x20"),
    "TallyfsQuotaNearlyReached": ("tallyfs_store_live_bytes", "8000000000+0x20"),
    "TallyfsHistoryShort": ("tallyfs_history_short", "1+0x20"),
    "TallyfsMemberFull": ("tallyfs_member_full", "1+0x20"),
    "TallyfsSlowDisk": ('tallyfs_wal_sync_duration_seconds_bucket{le="+Inf"}', "0+60x20"),
    "TallyfsWrongKey": ('tallyfs_peer_frames_refused_total{reason="forged"}', "0+60x20"),
    "TallyfsCopyFailed": (COPY % "failed", "1+0x20"),
    "TallyfsCopyEdited": (COPY % "drift", "1+0x20"),
    "TallyfsMirrorCopyProblem": ("tallyfs_mirrors_sync_problems", "1+0x20"),
    "TallyfsCertificateExpires": ("tallyfs_certificate_expiry", "2500000+0x20"),
}
MIRROR_FAULTS = {
    "TallyfsUnhealthy": ("tallyfs_healthy", "0+0x20"),
    "TallyfsMirrorStale": ("tallyfs_mirror_seconds_since_current", "0+60x20"),
}

metrics, mirror_metrics = Path(sys.argv[1]), Path(sys.argv[2])
rules = RULES.read_text()
dashboard = (DOCS / "grafana-dashboard.json").read_text()


def read_samples(file):
    subprocess.run(["promtool", "check", "metrics"], input=file.read_bytes(), check=True)
    lines = file.read_text().splitlines() + ['up{job="tallyfs"} 1']
    assert len(lines) == len(set(lines)), "a series is repeated"
    return dict(line.rsplit(" ", 1) for line in lines if line[0] != "#")


def promtool(*arguments, content):
    file = metrics.with_suffix(".yml")
    file.write_text(json.dumps(content))
    subprocess.run(["promtool", *arguments, file], check=True)


def case(samples, alert=None, changed=(), values=None, minutes=20):
    """Returns a promtool test in which only the series of the fault change.

    The test expects the given alert to fire after `minutes`, and no other.
    """
    series = [{"series": name,
               "values": values if name.startswith(changed) else f"{value}+0x{minutes}"}
              for name, value in samples.items() if name.split("{")[0] in rules]
    firing = [{"labels": '{alertname="%s"}' % alert, "value": 1}] if alert else []
    query = 'group by (alertname) (ALERTS{alertstate="firing"})'
    return {"interval": "1m", "input_series": series,
            "promql_expr_test": [{"expr": query, "eval_time": f"{minutes}m",
                                  "exp_samples": firing}]}


leader, mirror = read_samples(metrics), read_samples(mirror_metrics)
unknown = (set(re.findall(r"tallyfs_\w+", rules + dashboard))
           - {name.split("{")[0] for name in leader | mirror})
assert not unknown, f"no node has these metrics: {unknown}"
assert set(re.findall(r"alert: (\w+)", rules)) == set(FAULTS | MIRROR_FAULTS), (
    "each alert needs a fault here")
cases = ([case(leader), case(mirror)]
         + [case(leader, a, *f) for a, f in FAULTS.items()]
         + [case(mirror, a, *f) for a, f in MIRROR_FAULTS.items()])
# One dropped save fires the alert for an hour, even if the counter begins with it.
CRASH = 'tallyfs_dropped_saves_total{reason="crash"}'
cases += [case(leader, "TallyfsSaveDropped", CRASH, "_x80 1+0x10", 90),
          case(leader, "TallyfsSaveDropped", CRASH, "0+0x79 1+0x10", 90),
          case(leader, None, CRASH, "0+0x19 1+0x70", 90)]
promtool("test", "rules", content={"rule_files": [str(RULES)], "tests": cases})

config = metrics.with_name("prometheus.yml")
config.write_text(re.search(r"```yaml\n(.*?)```", (DOCS / "monitor.md").read_text(), re.S)[1])
metrics.with_name(RULES.name).write_text(rules)
subprocess.run(["promtool", "check", "config", config], check=True)

# promtool knows no dashboards, so it gets their queries as recording rules.
queries = [target["expr"]
           for panel in json.loads(dashboard)["panels"] for target in panel["targets"]]
assert queries
recorded = [{"record": f"panel{i}", "expr": query} for i, query in enumerate(queries)]
promtool("check", "rules", RULES, content={"groups": [{"name": "dashboard", "rules": recorded}]})
