"""Reads a member's metrics, and names those that only one of the two programs has."""

import http.client
import re
from typing import Final, NamedTuple

from tests.support.harness_cluster import HarnessMember
from tests.support.patience import PATIENCE_SECONDS

SUFFIXES: Final = ("_bucket", "_sum", "_count")


class Shown(NamedTuple):
    """One scrape: the kind of each family, the names of its labels, and every sample."""

    kinds: dict[str, str]
    labels: dict[str, set[str]]
    samples: dict[str, float]


def scrape(member: HarnessMember) -> Shown:
    host, _, port = member.endpoint.rpartition(":")
    connection = http.client.HTTPConnection(host, int(port), timeout=PATIENCE_SECONDS)
    try:
        connection.request("GET", "/metrics")
        text = connection.getresponse().read().decode()
    finally:
        connection.close()
    shown = Shown({}, {}, {})
    for line in text.splitlines():
        if line.startswith("# TYPE "):
            _, _, name, kind = line.split()
            shown.kinds[name] = kind
        elif not line.startswith("#"):
            sample, _, value = line.rpartition(" ")
            shown.samples[sample] = float(value)
            name, _, labels = sample.partition("{")
            family = name if name in shown.kinds else next(name.removesuffix(s) for s in SUFFIXES if name.endswith(s))
            shown.labels.setdefault(family, set()).update(re.findall(r'(\w+)="', labels))
    return shown


# Families that 3.5.1 shows and we do not.
ONLY_REAL: Final = {
    "etcd_server_go_version": "there is no Go here",
    "promhttp_metric_handler_requests_in_flight": "of Go's HTTP handler",
    "promhttp_metric_handler_requests_total": "of Go's HTTP handler",
}
ONLY_REAL_PREFIXES: Final = {"go_": "of Go's runtime; python_* tells of ours"}
# Families that we show and 3.5.1 does not.
ONLY_OURS: Final = {
    "etcd_disk_wal_write_duration_seconds": "added by a later 3.5",
    "etcd_server_healthcheck": "of /livez and /readyz, added by a later 3.5",
    "etcd_server_healthchecks_total": "of /livez and /readyz, added by a later 3.5",
}
ONLY_OURS_PREFIXES: Final = {"python_": "of our runtime", "etcdkit_": "our own; that of pauses comes with the first"}
