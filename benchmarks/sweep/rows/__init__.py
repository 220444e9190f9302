"""The rows of the sweep. Those of one table share their servers."""

from collections.abc import Sequence
from typing import Any, Final

from benchmarks.sweep.row import Row
from benchmarks.sweep.rows import (
    aged,
    clients,
    cluster,
    dashboard,
    etcdctl,
    etcdutl,
    gateway,
    leases,
    monitoring,
    proxies,
    queues,
    reads,
    secured,
    starts,
    v2,
    watches,
    writes,
)

TABLES: Final[Sequence[Sequence[Row[Any]]]] = (
    (*reads.ROWS, *monitoring.ROWS),
    writes.ROWS,
    aged.ROWS,
    watches.ROWS,
    leases.ROWS,
    secured.ROWS,
    cluster.ROWS,
    gateway.ROWS,
    v2.ROWS,
    proxies.ROWS,
    dashboard.ROWS,
    etcdctl.ROWS,
    (*etcdutl.ROWS, *starts.ROWS),
    queues.ROWS,
    clients.ROWS,
)
