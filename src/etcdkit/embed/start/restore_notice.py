"""Shows the outcome of a restore on the peer port, so that a member that starts late can take it."""

import json
from contextlib import suppress
from dataclasses import asdict
from typing import Final

from etcdkit.base.invariant import StorageError
from etcdkit.server.bootstrap.restore_record import RestoreOutcome, RestoreRecord, load_restore_record
from etcdkit.server.datadir.layout import DataDir

OUTCOME: Final = "outcome"


def show_outcome(outcome: RestoreOutcome) -> dict[str, str]:
    return {OUTCOME: json.dumps(asdict(outcome))}


def tell_outcome(record: RestoreRecord | None, cluster_id: int) -> dict[str, str]:
    """Return the fields that a running member of this cluster shows."""
    outcome = record.find_outcome(cluster_id) if record else None
    return show_outcome(outcome) if outcome else {}


def read_told(data_dir: DataDir, cluster_id: int) -> dict[str, str]:
    with suppress(StorageError):  # this member does not need the file any more, and its peers have one, too
        return tell_outcome(load_restore_record(data_dir), cluster_id)
    return {}
