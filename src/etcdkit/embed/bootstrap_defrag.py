"""Defragmentation at the start, before clients are served: `--experimental-bootstrap-defrag-threshold-megabytes`.

Runs only if it would free at least that much space; 0 means never. If it fails, the store stays as it is.
"""

import logging
import time
from typing import Final

from etcdkit.base.log import Duration, log_info, log_warn
from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.backend.jobs.runner import JobError

MEGABYTE: Final = 1024 * 1024
# No clients are served meanwhile, and another thread copies the data: a slow poll is enough.
POLL_SECONDS: Final = 0.01


def maybe_defragment(backend: Backend, threshold_megabytes: int, log: logging.Logger) -> bool:
    """Return whether the store was defragmented. Raise StorageError if it is corrupt."""
    if threshold_megabytes == 0:
        return False
    threshold = threshold_megabytes * MEGABYTE
    size, used = backend.size_bytes(), backend.size_in_use_bytes()
    fields = {"current_db_size_bytes": size, "current_db_size_in_use_bytes": used}
    if size - used < threshold:
        text = "Skipping defragmentation"
        log_info(log, text, **fields, experimental_bootstrap_defrag_threshold_bytes=threshold)
        return False
    log_info(log, "defragmenting", **fields)
    started = time.perf_counter()
    try:
        _defragment(backend)
    except JobError as error:
        if backend.version.damage is not None:
            raise backend.version.damage from error
        log_warn(log, "Skipping defragmentation", error=str(error))
        return False
    log_info(
        log,
        "finished defragmenting directory",
        current_db_size_bytes_diff=backend.size_bytes() - size,
        current_db_size_bytes=backend.size_bytes(),
        current_db_size_in_use_bytes_diff=backend.size_in_use_bytes() - used,
        current_db_size_in_use_bytes=backend.size_in_use_bytes(),
        took=Duration(time.perf_counter() - started),
    )
    return True


def _defragment(backend: Backend) -> None:
    job = backend.start_defragment()
    while not job.poll():
        backend.poll(time.monotonic())
        if not backend.has_work():
            time.sleep(POLL_SECONDS)
