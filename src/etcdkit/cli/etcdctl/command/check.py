"""etcdctl check perf | datascale: writes many keys, prints what it measured, and deletes them.

Upstream: etcdctl/ctlv3/command/check.go, whose loads, limits and texts these are.
"""

import signal
import sys
from contextlib import suppress
from dataclasses import dataclass
from types import FrameType
from typing import Final

from etcdkit.admin.member_metrics import NoMetrics, read_resident_bytes
from etcdkit.base.errors import EtcdError
from etcdkit.base.go.text import quote_text, to_bytes
from etcdkit.cli.common.exits import BAD_FEATURE, ERROR, INVALID_INPUT, Exit
from etcdkit.cli.common.signals import exit_on_interrupt
from etcdkit.cli.etcdctl.load import Load, LoadResult
from etcdkit.cli.etcdctl.measuring import measure, run_loop
from etcdkit.cli.etcdctl.schedule import Count, Pace
from etcdkit.cli.etcdctl.session import Session

PERF_SECONDS: Final = 60
CLEANUP_SECONDS: Final = 30.0
# A cluster passes if it takes nearly all of the load's writes, and none of them is slow.
SHARE_MIN: Final = 0.9
SLOWEST_SECONDS_MAX: Final = 0.5
DEVIATION_SECONDS_MAX: Final = 0.1


@dataclass(frozen=True, slots=True, kw_only=True)
class Size:
    """What a value of --load stands for."""

    clients: int
    writes_per_second: int  # of perf
    keys: int  # of datascale


_SMALL: Final = Size(clients=50, writes_per_second=150, keys=10_000)
_MEDIUM: Final = Size(clients=200, writes_per_second=1000, keys=100_000)
_LARGE: Final = Size(clients=500, writes_per_second=8000, keys=1_000_000)
_EXTRA_LARGE: Final = Size(clients=1000, writes_per_second=15_000, keys=3_000_000)
SIZES: Final = frozendict(
    {
        "s": _SMALL,
        "small": _SMALL,
        "m": _MEDIUM,
        "medium": _MEDIUM,
        "l": _LARGE,
        "large": _LARGE,
        "xl": _EXTRA_LARGE,
        "xLarge": _EXTRA_LARGE,
    }
)


def run_perf(session: Session, seconds: int = PERF_SECONDS) -> None:
    size = _choose_size(session)
    prefix = session.flags.string("prefix")
    _check_no_keys(session, prefix, f"'etcdctl del --prefix {prefix}'")
    load = _make_load(session, size, prefix, key_bytes=256, value_bytes=1024)

    def end_early(number: int, frame: FrameType | None) -> None:
        exit_on_interrupt()
        load.stop()

    earlier = signal.signal(signal.SIGINT, end_early)
    pace = Pace(per_second=size.writes_per_second, seconds=seconds, late_max=size.clients)
    result = run_loop(measure(load, pace, total=seconds, done=lambda elapsed: min(int(elapsed), seconds)))
    signal.signal(signal.SIGINT, earlier)
    try:
        _delete_keys(session, prefix, seconds=CLEANUP_SECONDS)
    except EtcdError as error:
        print(f"FAIL: Cleanup failed during key deletion: ERROR({error})")
    _defragment(session)
    if not print_verdict(result, size.writes_per_second):
        raise Exit(ERROR)


def print_verdict(result: LoadResult, wanted_per_second: int) -> bool:
    """Print what was measured; return whether the cluster passes."""
    has_errors = _print_errors(result)
    rate = int(result.per_second) + 1
    is_fast = result.per_second / wanted_per_second > SHARE_MIN
    print(f"PASS: Throughput is {rate} writes/s" if is_fast else f"FAIL: Throughput too low: {rate} writes/s")
    has_slow = result.slowest_seconds > SLOWEST_SECONDS_MAX
    slowest = f"{result.slowest_seconds:f}s"
    print(f"Slowest request took too long: {slowest}" if has_slow else f"PASS: Slowest request took {slowest}")
    varies = result.deviation_seconds > DEVIATION_SECONDS_MAX
    deviation = f"{result.deviation_seconds:f}s".replace("nan", "NaN")
    print(f"Stddev too high: {deviation}" if varies else f"PASS: Stddev is {deviation}")
    passes = is_fast and not (has_errors or has_slow or varies)
    print("PASS" if passes else "FAIL")
    return passes


def run_datascale(session: Session, keys: int = 0) -> None:
    """Write as many keys as --load says, or `keys`."""
    size = _choose_size(session)
    keys = keys or size.keys
    prefix = session.flags.string("prefix")
    _check_no_keys(session, prefix, f"etcdctl del --prefix {prefix}")
    before = _resident_bytes(session, "before")
    load = _make_load(session, size, prefix, key_bytes=512, value_bytes=512)
    print(
        f"Start data scale check for work load [{keys} key-value pairs, 1024 bytes per key-value, "
        f"{size.clients} concurrent clients]."
    )
    result = run_loop(measure(load, Count(keys), total=keys, done=lambda elapsed: load.finished))
    after = _resident_bytes(session, "after")
    try:
        _delete_keys(session, prefix, seconds=None)
    except EtcdError as error:
        raise Exit(ERROR, str(error)) from None
    _defragment(session)
    if _print_errors(result):
        raise Exit(ERROR)
    print(f"PASS: Approximate system memory used : {(after - before) / 1024**2:.2f} MB.")


def _make_load(session: Session, size: Size, prefix: str, *, key_bytes: int, value_bytes: int) -> Load:
    if sys.platform != "win32":
        import resource

        # The usual limit is 1024 files, and each client has a connection to each endpoint.
        with suppress(OSError, ValueError):  # macOS may refuse its own hard limit
            limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
            resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit))
    clients = [session.make_async_client() for _ in range(size.clients)]
    return Load(clients, prefix=to_bytes(prefix), key_bytes=key_bytes, value_bytes=value_bytes)


def _choose_size(session: Session) -> Size:
    name = session.flags.string("load")
    if name not in SIZES:
        raise Exit(BAD_FEATURE, f"unknown load option {name}")
    return SIZES[name]


def _check_no_keys(session: Session, prefix: str, command: str) -> None:
    """Refuse a prefix that is in use, since its keys are deleted afterwards."""
    try:
        found = session.client().kv.get(to_bytes(prefix), prefix=True, limit=1, timeout=PERF_SECONDS)
    except EtcdError as error:
        raise Exit(ERROR, str(error)) from None
    if found.kvs:
        raise Exit(INVALID_INPUT, f"prefix {quote_text(prefix)} has keys. Delete with {command} first")


def _resident_bytes(session: Session, moment: str) -> float:
    try:
        return read_resident_bytes(session.endpoints[0], session.ssl_context(), seconds=CLEANUP_SECONDS)
    except NoMetrics as error:
        print(f"{error}\nFAIL: Could not read process_resident_memory_bytes {moment} the put operations.")
        raise Exit(ERROR) from None


def _print_errors(result: LoadResult) -> bool:
    """Print how often each error came; return whether there was one."""
    if result.errors:
        print("FAIL: too many errors")
    for text, count in result.errors.items():
        print(f"FAIL: ERROR({text}) -> {count}")
    return bool(result.errors)


def _delete_keys(session: Session, prefix: str, *, seconds: float | None) -> None:
    """Delete what was written, and compact if the flags say so. Raise EtcdError."""
    client = session.client()
    revision = client.kv.delete(to_bytes(prefix), prefix=True, timeout=seconds).header.revision
    if not session.flags.boolean("auto-compact"):
        return
    print(f"Compacting with revision {revision}", flush=True)
    try:
        client.kv.compact(revision, physical=True, timeout=CLEANUP_SECONDS)
    except EtcdError as error:
        raise Exit(ERROR, str(error)) from None
    print(f"Compacted with revision {revision}")


def _defragment(session: Session) -> None:
    for endpoint in session.endpoints if session.flags.boolean("auto-defrag") else ():
        print(f"Defragmenting {quote_text(endpoint)}", flush=True)
        try:
            with session.new_client([endpoint]) as client:
                client.maintenance.defragment(timeout=CLEANUP_SECONDS)
        except EtcdError as error:
            raise Exit(ERROR, str(error)) from None
        print(f"Defragmented {quote_text(endpoint)}")
