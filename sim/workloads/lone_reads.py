"""Reads and hashes of a lone store. They run in slices, while it writes, compacts and is restored.

Rules
  * A read gives the model's answer. It fails only if it names a revision that is compacted, or in the future.
  * A slice of a range reads a few records for each key that it may look at.
  * An estimate lies between the response that the smallest key would give for all keys, and that of the largest.
  * A hash is that of the records which the model keeps.
"""

import random
from collections.abc import Iterator
from dataclasses import replace
from typing import Final

import google_crc32c

from etcdkit.base.errors import Compacted, FutureRev
from etcdkit.base.invariant import InvariantError
from etcdkit.state.mvcc.range_estimate import estimate_response_bytes, estimate_walked_keys
from etcdkit.state.mvcc.store import Store
from etcdkit.storage.schema.buckets import KEY
from sim.checks.model import Model, read_items
from sim.workloads.requests import Range, RangeOptions, Txn, read_answer, to_proposal
from sim.workloads.values import find_size
from sim.world.lone_backend import ColdBackend

# A slice may begin a second piece of keys, reads a record twice, and begins the sorted response.
RECORDS_PER_KEY: Final = 8
# What a response has for a key, besides its bytes and its value.
FIELDS_BYTES: Final = 100


class LoneReads:
    """See the top of the file. Each generator yields between slices."""

    def __init__(self, store: Store, backend: ColdBackend, model: Model, rng: random.Random) -> None:
        self._store = store
        self._backend = backend
        self._model = model
        self._rng = rng
        self._records: dict[bytes, bytes] = {}  # also those that were removed
        self._previous: dict[int, int] = {}  # the compaction before each one

    def before_compaction(self, revision: int) -> None:
        self._records.update(self._backend.database.tables[KEY])
        self._previous[revision] = self._model.compacted

    def read(self, request: Range | Txn, slice_kvs: int) -> Iterator[None]:
        model, message = self._model, to_proposal(request)[1]
        began, compacted = model.revision, model.compacted
        is_range = isinstance(request, Range)
        steps = (self._store.range_steps if is_range else self._store.txn_steps)(message, slice_kvs)
        ranges = (request,) if isinstance(request, Range) else request.success + request.failure
        named = [each.revision for each in ranges if isinstance(each, Range) and each.revision]
        try:
            while True:
                self._backend.records_read = 0
                try:
                    next(steps)
                finally:
                    is_short = not is_range or self._backend.records_read <= RECORDS_PER_KEY * slice_kvs
                    _require(is_short, request, f"reads {self._backend.records_read} records in a slice of {slice_kvs}")
                yield
        except StopIteration as done:
            revision, found = done.value.revision, read_answer(request, done.value)
            _require(began <= revision <= model.revision, request, f"is answered at {revision}")
            _require(found == model.read_at(revision, request), request, f"gives a wrong answer at {revision}")
            _require(not (is_range and named and named[0] < compacted), request, f"reads below {compacted}")
        except Compacted:
            _require(any(each < model.compacted for each in named), request, "is refused as compacted")
        except FutureRev:
            _require(any(each > began for each in named), request, "is refused as future")

    def check_estimates(self, request: Range) -> None:
        """No write may be in progress."""
        view, message = self._store.open_view(self._store.slice_kvs), to_proposal(request)[1]
        walked, size = estimate_walked_keys(view, message), estimate_response_bytes(view, message)
        options = request.options or RangeOptions()
        items = () if options.count_only else read_items(self._model.history[-1], request.key, request.end)
        count = min(len(items), options.limit) if options.limit > 0 else len(items)
        sizes = [len(item[0]) + (0 if options.keys_only else find_size(item[1])) for item in items] or [0]
        _require(count * min(sizes) <= size <= count * (max(sizes) + FIELDS_BYTES), request, f"may have {size} bytes")
        is_page = options.limit > 0 and replace(options, limit=0, keys_only=False, names_order=True) == RangeOptions()
        most = 1 if options.count_only or not request.end else options.limit + 1 if is_page else walked
        _require(max(count, 1) <= walked <= most, request, f"may walk {walked} keys")

    def hash(self, asked: int) -> Iterator[None]:
        model, what = self._model, f"the hash at {asked}"
        began, compacted = model.revision, model.compacted
        try:
            found = yield from self._store.hash_steps(asked, self._rng.choice((5, 100, 6000)))
        except Compacted:
            _require(0 < asked < model.compacted, what, "is refused as compacted")
        except FutureRev:
            _require(asked > began, what, "is refused as future")
        else:
            revision, base = found.hash_revision, found.compact_revision
            is_kept = self._previous.get(asked) == base
            _require(revision == asked or (not asked and revision >= began), what, f"is {found}")
            _require(is_kept or (compacted <= base and (asked <= 0 or base <= asked)), what, f"is {found}")
            self._records.update(self._backend.database.tables[KEY])
            revision = max(revision, 0)
            after = self._compute_hash(revision, base, revision)
            before = after if model.history[revision] else self._compute_hash(revision, base, max(base, 0))
            expected = [(before, after), (after, before)] if is_kept else [(before, after)]
            _require((found.hash, found.other_hash) in expected, what, f"is {found}, not {expected}")
            _require(not found.agrees_with(-1) and all(map(found.agrees_with, expected[0])), what, "compares wrongly")

    def _compute_hash(self, revision: int, compacted: int, live_at: int) -> int:
        live = {(item[3], key) for key, item in self._model.history[live_at].items()}
        crc: int = google_crc32c.value(b"key")
        for record, value in sorted(self._records.items()):
            main, position = int.from_bytes(record[:8]), int.from_bytes(record[9:17])
            if main <= revision and (main > compacted or (main, self._model.changes[main][position][0]) in live):
                crc = google_crc32c.extend(google_crc32c.extend(crc, record), value)
        return crc


def _require(is_true: bool, request: object, text: str) -> None:
    if not is_true:
        raise InvariantError(f"{request} {text}")
