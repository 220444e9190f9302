"""Chooses one client's reads and writes of v3 keys: plain ones, and by `option_share` those with options."""

import random
from dataclasses import replace
from typing import Final

from sim.settings import Settings
from sim.workloads.requests import (
    ALL_KEYS,
    COMPARE_RESULTS,
    CREATE_REVISION,
    LEASE,
    MOD_REVISION,
    SORT_TARGETS,
    VALUE,
    VERSION,
    ClientOperation,
    Compare,
    Delete,
    Item,
    Op,
    Put,
    Range,
    RangeOptions,
    Txn,
)
from sim.workloads.values import find_size, make_large

# A few of these pass the shipped limits of messages, watch responses and outboxes.
LARGE_VALUE_BYTES: Final = (5_000, 20_000, 300_000, 600_000, 1_100_000)
# In a run. With more, members would move entries to real files.
LARGE_BYTES_MAX: Final = 12_000_000
# More than a lease or the index keeps in its form for few keys.
BULK_KEYS: Final = 70
NESTING_MAX: Final = 2
# Field 100 of a newer schema: a number, bytes, four bytes, and a group with a field of a known number.
UNKNOWN_FIELDS: Final = (b"\xa0\x06\x01", b"\xa2\x06\x01x", b"\xa5\x06abcd", b"\xa3\x06\x12\x01x\x08\x01\xa4\x06")


class KeyWorkload:
    """See the top of the file. `leases` is the client's list."""

    def __init__(
        self, rng: random.Random, settings: Settings, operations: list[ClientOperation], leases: list[int]
    ) -> None:
        self._rng = rng
        self._settings = settings
        self._operations = operations
        self._leases = leases
        self._seen: dict[bytes, Item | None] = {}  # state of each key that this client saw last
        self._revision = 1  # the newest that it has seen

    def learn(self, operation: ClientOperation) -> None:
        self._revision = max(self._revision, operation.revision)
        request = operation.request
        if isinstance(request, Range) and not request.revision and request.options is None:
            if not request.end:
                self._seen[request.key] = None
            for item in operation.response[1]:
                self._seen[item[0]] = item
        elif isinstance(request, Put):
            self._seen[request.key] = (request.key, request.value, 0, operation.revision, 0)

    def choose_key(self) -> bytes:
        return b"k%d" % self._rng.randrange(self._settings.keys)

    def choose_revision(self) -> int:
        return max(1, self._revision + self._rng.choice((0, 0, 1, -self._rng.randrange(10), -self._rng.randrange(10))))

    def make_value(self) -> bytes:
        value = b"v%d" % len(self._operations)
        return make_large(value, self._settings.value_bytes) if self._settings.value_bytes else value

    def _wants_option(self) -> bool:
        return self._rng.random() < self._settings.option_share

    def _choose_range(self) -> tuple[bytes, bytes]:
        rng, first = self._rng, self._rng.randrange(self._settings.keys)
        if self._settings.bulk_share and rng.random() < 0.3:
            return b"m%d" % rng.randrange(4), rng.choice((b"m5", b"n"))
        return b"k%d" % first, ALL_KEYS if rng.random() < 0.1 else b"k%d" % (first + rng.randrange(1, 4))

    # -- reads

    def choose_read(self) -> Range | Txn:
        rng = self._rng
        if rng.random() >= self._settings.option_share / 4:
            return self.choose_range_read()
        is_serializable = rng.random() < 0.2
        reads = [self._make_nested_read(may_fail=True) for _ in range(rng.randrange(5))]
        reads = [replace(read, is_serializable=is_serializable) for read in reads]
        split = rng.randrange(len(reads) + 1)
        return Txn(self._make_compares(), tuple(reads[:split]), tuple(reads[split:]))

    def choose_range_read(self) -> Range:
        rng, dice = self._rng, self._rng.random()
        if rng.random() < self._settings.option_share / 2:
            key, end = rng.choice(((ALL_KEYS, ALL_KEYS), self._choose_range(), (self.choose_key(), b"")))
            return Range(key, end, rng.choice((0, 0, self.choose_revision())), options=self._choose_options())
        if dice < 0.55:
            return Range(self.choose_key())
        if dice < 0.65:
            return Range(ALL_KEYS, ALL_KEYS)
        if dice < 0.8:
            return Range(*self._choose_range(), revision=rng.choice((0, self.choose_revision())))
        if dice < 0.9:
            return Range(self.choose_key(), is_serializable=True)
        return Range(self.choose_key(), revision=self.choose_revision())

    def _choose_options(self) -> RangeOptions:
        rng = self._rng
        bounds = [self.choose_revision() if rng.random() < 0.12 else 0 for _ in range(4)]
        return RangeOptions(
            limit=rng.choice((0, 1, 2, 3, 1, 2, -1, 0)),
            sort_target=rng.choice(("", rng.choice(list(SORT_TARGETS)))),
            names_order=rng.random() < 0.7,
            is_descending=rng.random() < 0.4,
            keys_only=rng.random() < 0.3,
            count_only=rng.random() < 0.15,
            mod_revisions=(bounds[0], bounds[1]),
            create_revisions=(bounds[2], bounds[3]),
        )

    # -- writes

    def choose_write(self) -> Put | Delete | Txn:
        rng, dice, settings = self._rng, self._rng.random(), self._settings
        if settings.bulk_share and rng.random() < settings.bulk_share:
            lease = self._leases[-1] if self._leases else 0
            return Txn((), tuple([Put(b"m%02d" % at, b"v", lease) for at in range(BULK_KEYS)]), ())
        if dice < 0.55:
            return self._enlarge(self._put(self.choose_key(), may_fail=True))
        if dice < 0.64:
            return Delete(self.choose_key(), prev_kv=self._wants_option())
        if dice < 0.68:
            return Delete(*self._choose_range(), prev_kv=self._wants_option())
        if dice < 0.69:
            return Delete(ALL_KEYS, ALL_KEYS)
        return self._make_any_txn() if self._wants_option() else self._make_swap()

    def _put(self, key: bytes, *, may_fail: bool) -> Put:
        put, dice = Put(key, self.make_value(), prev_kv=self._wants_option()), self._rng.random()
        if not (may_fail and dice < 0.3 and self._wants_option()):
            return put
        if dice < 0.1:
            return replace(put, value=b"", ignore_value=True)
        if dice < 0.2 or not self._leases:
            return replace(put, ignore_lease=True)
        return replace(put, lease=self._leases[-1])

    def _enlarge(self, put: Put) -> Put:
        if put.ignore_value or not self._rng.random() < self._settings.large_value_share:
            return put
        used = sum(find_size(each.request.value) for each in self._operations if isinstance(each.request, Put))
        value = make_large(b"v%d" % len(self._operations), self._rng.choice(LARGE_VALUE_BYTES))
        return replace(put, value=value) if used < LARGE_BYTES_MAX else put

    def _make_swap(self) -> Txn:
        key, other, value = self.choose_key(), b"other%d" % self._rng.randrange(2), self.make_value()
        return Txn(
            (self._compare(key),),
            (Put(key, value), Range(key), Put(other, value)),
            self._rng.choice(((), (Range(key),), (Delete(key), Put(other, value)))),
        )

    def _compare(self, key: bytes) -> Compare:
        item = self._seen.get(key) or (key, b"", 0, 0, 0)
        lease = self._rng.choice([0, *self._leases[-1:]])
        operands: dict[str, int | bytes] = {
            VALUE: item[1],
            CREATE_REVISION: item[2],
            MOD_REVISION: item[3],
            VERSION: item[4],
            LEASE: lease,
        }
        target = self._rng.choice((MOD_REVISION, *operands))
        return Compare(key, target, operands[target])

    def _make_any_txn(self) -> Txn:
        """A branch must not change a key twice. So it puts each of the first keys at most once, and deletes others."""
        split = self._rng.randrange(self._settings.keys + 1)
        # Versions of etcd report different errors if operations fail for different reasons.
        failing = self._rng.choice((Put, Range, None))
        return self._make_txn([b"k%d" % at for at in range(split)], split, failing, depth=0)

    def _make_txn(self, unused: list[bytes], split: int, failing: type | None, depth: int) -> Txn:
        rng = self._rng
        branches = []
        for _ in range(2):
            keys = unused if depth else rng.sample(unused, len(unused))
            ops = [self._make_op(keys, split, failing, depth) for _ in range(rng.randrange(5))]
            branches.append((*ops, ops[0]) if ops and isinstance(ops[0], Range) else tuple(ops))
        unknown = rng.choice(UNKNOWN_FIELDS) if rng.random() < 0.2 else b""
        return Txn(self._make_compares(), branches[0], branches[1], unknown)

    def _make_compares(self) -> tuple[Compare, ...]:
        rng = self._rng
        compares = [
            replace(self._compare(key), result=rng.choice(list(COMPARE_RESULTS)), end=rng.choice((b"", b"", b"l")))
            for key in [self.choose_key() for _ in range(rng.choice((0, 1, 1, 2)))]
        ]
        return tuple(compares)

    def _make_op(self, unused: list[bytes], split: int, failing: type | None, depth: int) -> Op:
        rng, dice = self._rng, self._rng.random()
        if dice < 0.4 and unused:
            return self._put(unused.pop(), may_fail=failing is Put and not unused)
        if dice < 0.55:
            return Delete(b"k%d" % (split + rng.randrange(2)), rng.choice((b"", b"l")), prev_kv=self._wants_option())
        if dice < 0.7 and depth < NESTING_MAX:
            return self._make_txn(unused, split, failing, depth + 1)
        return self._make_nested_read(may_fail=failing is Range)

    def _make_nested_read(self, *, may_fail: bool) -> Range:
        read = self.choose_range_read()
        # Versions of etcd differ in the leases of `keys_only`.
        options = read.options and replace(read.options, keys_only=False)
        return replace(read, revision=read.revision if may_fail else 0, options=options)
