"""What lies in contrib/ works: the rules load, and no rule or panel names a metric that /metrics has not."""

import json
import re
import subprocess
from collections import defaultdict
from collections.abc import Iterable
from functools import partial
from pathlib import Path
from typing import Final

import pytest
import yaml

from etcdkit.admin.archive.folder import Archive
from etcdkit.admin.archive.history import History
from etcdkit.admin.backup.metrics import format_metrics
from etcdkit.server.metrics.families import FAMILIES
from tests.compat.monitoring.metrics import scrape
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.machine import find_program, need
from tests.support.monitoring import RULES, panel_expressions
from tests.support.ours import ours_binary

pytestmark = pytest.mark.slow(order=5)

NAME: Final = re.compile(r"\b(?:etcd|etcdkit|grpc|process|os)_[a-z_]+\b(?!=)")
LABELS: Final = re.compile(r"\{[^}]*\}|\((?:job|instance|grpc_|le|To|op)[^)]*\)")
FAILURES: Final = "etcd_network_peer_sent_failures_total"
# Families whose children need what does not happen here, for their names are checked against the table.
NEEDS_PEERS_OR_TLS: Final = ("etcd_network_", "etcdkit_certificate_", "etcdkit_comparison_")


def rule_expressions() -> list[str]:
    """Those on the metrics of members."""
    groups = yaml.safe_load(RULES.read_text())["groups"]
    return [rule["expr"] for group in groups for rule in group["rules"] if "Backup" not in rule["alert"]]


def metrics_named(expressions: Iterable[str]) -> set[str]:
    return {name for text in expressions for name in NAME.findall(LABELS.sub("", text))}


def family_of(name: str) -> str:
    return re.sub(r"_(bucket|sum|count)$", "", name)


def test_rules_and_panels_name_metrics_that_are_there() -> None:
    known = {family.name for family in FAMILIES}
    named = metrics_named([*rule_expressions(), *panel_expressions()])

    assert len(named) > 25
    assert {name for name in named if family_of(name) not in known} == set()


def test_a_member_shows_the_metrics_that_are_named(tmp_path: Path) -> None:
    with start_etcd_cluster(tmp_path, 1, binaries=[ours_binary("etcd")], flags=("--metrics=extensive",)) as cluster:
        cluster.ctl("put", "key", "value")
        kinds = scrape(cluster.members[0]).kinds
    named = metrics_named([*rule_expressions(), *panel_expressions()])

    absent = {name for name in named if family_of(name) not in kinds}
    assert {name for name in absent if not name.startswith(NEEDS_PEERS_OR_TLS)} == set()


def test_prometheus_takes_the_rules() -> None:
    promtool = need("prometheus", partial(find_program, "promtool"))
    done = subprocess.run([str(promtool), "check", "rules", str(RULES)], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


def test_every_alert_says_for_how_long_how_bad_and_what() -> None:
    for group in yaml.safe_load(RULES.read_text())["groups"]:
        for rule in group["rules"]:
            assert re.fullmatch(r"\d+m", rule["for"]), rule
            assert rule["labels"]["severity"] in ("warning", "critical")
            assert rule["annotations"]["summary"]


def test_alerts_on_common_metrics_fire_only_for_etcd(tmp_path):
    series = {}
    for job in ("etcd", "shop"):
        call = f'job="{job}",grpc_type="unary",grpc_method="Put"'
        series |= {
            f'process_open_fds{{job="{job}"}}': "900+0x30",
            f'process_max_fds{{job="{job}"}}': "1024+0x30",
            f'grpc_server_handled_total{{{call},grpc_code="Internal"}}': "0+10x30",
            f'grpc_server_handling_seconds_bucket{{{call},le="1"}}': "0+60x30",
            f'grpc_server_handling_seconds_bucket{{{call},le="+Inf"}}': "0+60x30",
        }
    firing = {
        "expr": 'count by (job) (ALERTS{alertstate="firing"})',
        "eval_time": "25m",
        "exp_samples": [{"labels": '{job="etcd"}', "value": 3}],
    }
    check_rules(tmp_path, series, firing)


def test_backup_alerts_fire_for_lasting_failures_and_old_archives(tmp_path):
    def sample(saved_minute, period_minutes, is_successful=True):
        histories = [History(1, [Archive(saved_minute * 60_000, None, 1, RULES)])]
        return format_metrics(
            histories, now=1e9, seconds=1, is_successful=is_successful, period_seconds=period_minutes * 60
        )

    series = defaultdict(str)
    for minute in range(61):
        for instance, text in {
            "healthy": sample(minute // 10 * 10, 10),
            "weekly": sample(-6 * 1440, 7 * 1440),
            "brief": sample(0, 360, minute < 55),
            "mended": sample(0 if minute < 55 else 55, 10, minute >= 55),
            "failing": sample(0, 360, minute < 30),
            "ended": sample(0, 10),
        }.items():
            for name, value in re.findall(r"(?m)^(\w+) (\S+)$", text):
                series[f'{name}{{instance="{instance}"}}'] += f" {value}"
    firing = {
        "expr": 'count by (alertname, instance) (ALERTS{alertstate="firing"})',
        "eval_time": "60m",
        "exp_samples": [
            {"labels": '{alertname="EtcdkitBackupFails",instance="failing"}', "value": 1},
            {"labels": '{alertname="EtcdkitBackupTooOld",instance="ended"}', "value": 1},
        ],
    }
    check_rules(tmp_path, series, firing)


def test_members_without_a_target_are_missed_but_restarts_are_not(tmp_path):
    """Each job has one member that Prometheus scrapes, and its peer b. Any alert after minute 20 counts."""
    minutes_down = {
        "etcd-pending": range(15, 41),
        "etcd-slow-restart": range(15, 24),
        "etcd-many-restarts": range(0, 41, 3),
        "etcd-back": range(0, 19),
    }
    series = {'up{job="etcd-alone"}': "1x15 stale", 'up{job="etcd-moved"}': "1x15 stale _x7 1x20"}
    for job, down in minutes_down.items():
        failures = [600 * sum(each <= minute for each in down) for minute in range(41)]
        active = [int(minute not in down) for minute in range(41)]
        series[f'up{{job="{job}",instance="a"}}'] = "1x40"
        series[f'{FAILURES}{{job="{job}",instance="a",To="b"}}'] = " ".join(map(str, failures))
        series[f'etcd_network_active_peers{{job="{job}",instance="a",Remote="b"}}'] = " ".join(map(str, active))
    # A removed member stays inactive for good, and one that was never reached has no such series.
    series[f'{FAILURES}{{job="etcd-removed",instance="a",To="b"}}'] = "0x15 600 1200x25"
    series['etcd_network_active_peers{job="etcd-removed",instance="a",Remote="b"}'] = "1x15 0x25"
    series[f'{FAILURES}{{job="etcd-never-seen",instance="a",To="b"}}'] = "0+600x40"
    firing = {
        "expr": 'count by (alertname, job) (count_over_time(ALERTS{alertstate="firing"}[20m]))',
        "eval_time": "40m",
        "exp_samples": [
            {"labels": '{alertname="EtcdkitMemberUnreachable",job="etcd-pending"}', "value": 1},
            {"labels": '{alertname="EtcdkitMemberUnreachable",job="etcd-never-seen"}', "value": 1},
            {"labels": '{alertname="EtcdkitAllMembersGone",job="etcd-alone"}', "value": 1},
        ],
    }
    check_rules(tmp_path, series, firing)


def test_a_difference_between_members_fires_an_alert_until_it_is_gone(tmp_path):
    values = {"equal": "0x10", "different": "0x5 1x5", "repaired": "1x5 0x5"}
    series = {f'etcdkit_comparison_differs{{instance="a",member="{name}"}}': each for name, each in values.items()}
    firing = {
        "expr": 'count by (alertname, member) (ALERTS{alertstate="firing",severity="critical"})',
        "eval_time": "10m",
        "exp_samples": [{"labels": '{alertname="EtcdkitMembersDiffer",member="different"}', "value": 1}],
    }
    check_rules(tmp_path, series, firing)


def check_rules(tmp_path, series, firing):
    promtool = need("prometheus", partial(find_program, "promtool"))
    inputs = [{"series": name, "values": values} for name, values in series.items()]
    test = {"interval": "1m", "input_series": inputs, "promql_expr_test": [firing]}
    (tmp_path / "test.yml").write_text(json.dumps({"rule_files": [str(RULES)], "tests": [test]}))

    done = subprocess.run(
        [promtool, "test", "rules", tmp_path / "test.yml"], capture_output=True, text=True, check=False
    )

    assert done.returncode == 0, done.stdout + done.stderr
