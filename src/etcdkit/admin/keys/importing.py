"""`etcdctl import` as a function.

    read     every line of the file, into a spool
    check    the cluster tries the permissions of each key, and the size of the largest one
    write    batch by batch: read the present values, and write those that are missing or, if wanted, differ

Rules
  * Nothing is written before the check has passed, and nothing is ever deleted.
  * Equal keys are not written. So a second run finishes an interrupted one, and watchers see each change once.
  * A refused batch is halved. That fits it to the member's limits, or finds the line that is refused.
  * A write that has timed out may still arrive, so it is not retried. Batches grow only while they are quick.
"""

# Only for annotations.
__lazy_modules__ = ["etcdkit.client.sync.client"]

import os
from collections.abc import Callable, Iterator
from contextlib import closing, nullcontext
from dataclasses import dataclass
from time import monotonic
from typing import Final

from etcdkit.admin.errors import AdminError, FileError, file_errors
from etcdkit.admin.keys.bulk import BulkClient, PathOrFile, ShowProgress, name_of, show_nothing
from etcdkit.admin.keys.spool import KeySpool, open_spool
from etcdkit.base.disk.files import NotUtf8Error
from etcdkit.base.display.key_text import key_text
from etcdkit.base.errors import PERMISSION_DENIED, EtcdError, NoSpace, PossiblyApplied, TooManyOps
from etcdkit.client.keys.export_file import ExportedKey, InvalidLine, read_export
from etcdkit.client.keys.imports import (
    IMPORT_KEYS_MAX,
    count_written,
    import_request,
    permission_request,
    trial_request,
)
from etcdkit.client.keys.reader import is_too_large
from etcdkit.client.rpc import method
from etcdkit.client.rpc.request import operation, put_request, range_request, txn_request
from etcdkit.client.sync.client import Client
from etcdkit.client.writes import IDEMPOTENT_TXN

# Below the default limits of a member (1.5 MiB) and of nginx (1 MiB).
BATCH_BYTES_MAX: Final = 512 * 1024
BATCH_BYTES_MIN: Final = 32 * 1024
BATCH_SECONDS: Final = 1.0  # well below the default timeouts

type Batch = list[ExportedKey]


@dataclass(slots=True)
class ImportReport:
    """The keys of a file, counted by what the cluster had."""

    new: int = 0
    changed: int = 0  # written only with `overwrite`
    equal: int = 0
    leased: int = 0  # skipped, because they had a lease
    written: int = 0


def import_keys(
    client: Client, file: PathOrFile, *, overwrite: bool = False, dry_run: bool = False, include_leased: bool = False
) -> ImportReport:
    """Write the keys of an export into the client's namespace, without leases. Raise AdminError.

    `file` is a path, or is open in binary mode. Keys that exist are skipped without `overwrite`, and keys that had a
    lease without `include_leased`. A `dry_run` only checks and counts.
    """
    with open_spool(include_leased=include_leased) as spool, closing(BulkClient.like(client)) as bulk:
        fill_spool(spool, file, bulk.namespace, show_nothing)
        return KeyImport(bulk, spool, show_nothing, overwrite=overwrite, dry_run=dry_run).run()


def fill_spool(spool: KeySpool, file: PathOrFile, namespace: bytes, show: ShowProgress) -> None:
    with (
        file_errors(name_of(file), "read", FileError),
        open(file, "rb") if isinstance(file, str | os.PathLike) else nullcontext(file) as source,
    ):
        size = os.fstat(source.fileno()).st_size if source is not file and source.seekable() else 0
        try:
            for found in read_export(source, namespace):
                spool.add(found)
                if size:
                    show("reading", source.tell(), size)
        except NotUtf8Error:
            raise FileError(f"{NotUtf8Error(name_of(file))}. Nothing was written") from None
        except InvalidLine as error:
            raise AdminError(f"{error}. Nothing was written") from None


class KeyImport:
    """One run."""

    def __init__(
        self, client: BulkClient, spool: KeySpool, show: ShowProgress, *, overwrite: bool, dry_run: bool
    ) -> None:
        self._client = client
        self._spool = spool
        self._show = show
        self._overwrite = overwrite
        self._dry_run = dry_run
        self._keys_max = IMPORT_KEYS_MAX
        self._is_writing = False
        self._report = ImportReport(leased=spool.skipped)

    def run(self) -> ImportReport:
        if self._spool.count:
            self._run_step("checking", self._check_permissions)
            self._send_fitted(self._check_size, [max(self._spool, key=self._size_of)])
            self._is_writing = not self._dry_run
            self._run_step("comparing" if self._dry_run else "importing", self._import_batch)
        return self._report

    def _check_permissions(self, batch: Batch) -> None:
        request = permission_request([each.key for each in batch])
        request.success.extend(operation(range_request(each.key, count_only=True)) for each in batch)
        self._client.call(IDEMPOTENT_TXN, request)

    def _check_size(self, batch: Batch) -> None:
        puts = [put_request(each.key, each.value) for each in batch]
        self._client.call(IDEMPOTENT_TXN, trial_request(puts, overwrite=self._overwrite))

    def _import_batch(self, batch: Batch) -> None:
        new, changed = self._compare(batch)
        puts = [put_request(each.key, each.value) for each in (new + changed if self._overwrite else new)]
        if puts and self._is_writing:
            answer = self._client.call(method.KV_TXN, import_request(puts, overwrite=self._overwrite))
            self._report.written += count_written(answer)
        self._report.new += len(new)
        self._report.changed += len(changed)
        self._report.equal += len(batch) - len(new) - len(changed)

    def _compare(self, batch: Batch) -> tuple[Batch, Batch]:
        """Return the new keys and the changed ones. A key that has got a lease has changed: it will expire."""
        answer = self._client.call(method.KV_TXN_READ, txn_request(success=[range_request(each.key) for each in batch]))
        new, changed = [], []
        for wanted, response in zip(batch, answer.responses, strict=True):
            present = response.response_range.kvs
            if not present:
                new.append(wanted)
            elif present[0].value != wanted.value or (present[0].lease and not wanted.had_lease):
                changed.append(wanted)
        return new, changed

    def _run_step(self, name: str, send: Callable[[Batch], None]) -> None:
        done = 0
        for batch in self._batches():
            self._send_fitted(send, batch)
            done += len(batch)
            self._show(name, done, self._spool.count)

    def _batches(self) -> Iterator[Batch]:
        """The time that the caller takes for a batch sets the size of the next one."""
        batch: Batch = []
        size, size_max = 0, BATCH_BYTES_MIN
        for each in self._spool:
            if batch and (len(batch) >= self._keys_max or size + self._size_of(each) > size_max):
                began = monotonic()
                yield batch
                growth = 2 if monotonic() - began < BATCH_SECONDS else 0.5
                size_max = min(max(int(size * growth), BATCH_BYTES_MIN), BATCH_BYTES_MAX)
                batch, size = [], 0
            batch.append(each)
            size += self._size_of(each)
        yield batch

    def _size_of(self, found: ExportedKey) -> int:
        """Without `overwrite`, a request has the key also in two conditions."""
        return len(found.key) * (1 if self._overwrite else 3) + len(found.value)

    def _send_fitted(self, send: Callable[[Batch], None], batch: Batch) -> None:
        half = len(batch) // 2
        try:
            return send(batch)
        except EtcdError as error:
            if not half or not _depends_on_keys(error):
                raise AdminError(self._describe(error, batch)) from error
            if error.text == TooManyOps.text:
                self._keys_max = half
        self._send_fitted(send, batch[:half])
        self._send_fitted(send, batch[half:])

    def _describe(self, error: EtcdError, batch: Batch) -> str:
        place = f"line {batch[0].line}, key {key_text(batch[0].key)}: "
        if not self._is_writing:
            cause = error.text.removesuffix("; the write may have been carried out")  # a trial writes nothing
            return f"{place if _depends_on_keys(error) else ''}{cause}. Nothing was written"
        unsure = f", and perhaps up to {len(batch)} more" if isinstance(error, PossiblyApplied | NoSpace) else ""
        written = f"Keys written: {self._report.written}{unsure}"
        return f"stopped at {place}{error}. {written}. Import the file again to finish"


def _depends_on_keys(error: EtcdError) -> bool:
    return is_too_large(error) or error.text == TooManyOps.text or error.code == PERMISSION_DENIED
