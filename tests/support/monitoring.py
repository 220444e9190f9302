"""Reads the alerts and the Grafana dashboard of contrib, and the metrics file of a backup."""

import json
import re
from typing import Final

from tests.support.reference import REPOSITORY

RULES: Final = REPOSITORY / "contrib/prometheus/alerts.yml"
DASHBOARD: Final = REPOSITORY / "contrib/grafana/etcdkit.json"


def panel_expressions() -> list[str]:
    panels = json.loads(DASHBOARD.read_text())["panels"]
    return [target["expr"] for panel in panels for target in panel["targets"]]


def values_of(text: str) -> dict[str, float]:
    return {name: float(value) for name, value in re.findall(r"(?m)^etcd_backup_(\w+)\S* (\S+)$", text)}
