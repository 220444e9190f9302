"""The download of a member's database, with the steps and error texts of etcd's client.

Upstream: client/v3/snapshot, client/v3/maintenance.go.
"""

import os
import time

from etcdkit.admin.access import AdminLog, ClusterAccess
from etcdkit.admin.errors import DownloadError, reason_of
from etcdkit.base.errors import EtcdError
from etcdkit.base.go.text import human_bytes
from etcdkit.client.sync.maintenance import download_snapshot


def download(access: ClusterAccess, log: AdminLog, endpoint: str, part: str, open_seconds: float | None = None) -> str:
    """Write a member's database to the file `part`, and sync it. Raise AdminError; then there is no such file.

    `open_seconds`: how long the member is waited for; by default for ever, as in etcd.
    Return the storage version that the member reports; members before 3.6 may report none.
    """
    opening = [("opened snapshot stream; downloading", {}), ("fetching snapshot", {"endpoint": endpoint})]
    steps = iter([[("created temporary db file", {"path": part})], opening])

    def log_next_steps() -> None:
        for message, fields in next(steps, ()):
            log.step(message, fields)

    started = time.monotonic()
    try:
        with access.new_client([endpoint]) as client:
            version = download_snapshot(client, part, open_seconds, log_next_steps)
        size = human_bytes(os.path.getsize(part))
    except EtcdError as error:
        log_next_steps()
        log.step("failed to receive from snapshot stream; closing", {"error": str(error)})
        raise DownloadError(str(error)) from error
    except OSError as error:
        if error.filename is None:
            raise DownloadError(f"{part}: {error.strerror}") from None
        raise DownloadError(f"could not open {part} (open {part}: {reason_of(error)})") from None
    log.step("completed snapshot read; closing", {})
    log.step("fetched snapshot", {"endpoint": endpoint, "size": size, "took": _human_time(time.monotonic() - started)})
    return version


def _human_time(seconds: float) -> str:
    """Return a duration in the words of go-humanize."""
    whole = int(seconds)
    for unit_seconds, unit in ((3600, "hour"), (60, "minute"), (1, "second")):
        if whole >= unit_seconds:
            amount = whole // unit_seconds
            return f"{amount} {unit}{'s' if amount > 1 else ''} ago"
    return "now"
