"""Values as the page gets them: as base64, and an object of Kubernetes also as text."""

from collections.abc import Callable, Sequence
from time import monotonic, thread_time
from typing import Final

from etcdkit.api.dashboard.fields import encode
from etcdkit.base.loop.tasks import run_on_thread
from etcdkit.client.keys.kubernetes import MAGIC, readable_value

# Decoding an object costs a member more than storing it, and a watch may get each write of a busy cluster.
WATCH_CPU_SHARE: Final = 0.05
WATCH_BURST_CPU_SECONDS: Final = 1.0
NOT_DECODED: Final = "(Not decoded: too many objects of Kubernetes came at once. Open the key.)"


async def describe_values(values: Sequence[bytes]) -> list[dict[str, str]]:
    """Return `value` for each, and `kubernetes` if it can be decoded."""
    return await _describe_all(values, _describe)


class WatchedValues:
    """Describes the values of one watch, within its share of the CPU."""

    def __init__(self) -> None:
        self._paid_at = monotonic()  # when its share will have covered the work so far

    async def describe(self, values: Sequence[bytes]) -> list[dict[str, str]]:
        """As `describe_values`, but `kubernetes` may be NOT_DECODED."""
        if self._is_spent():  # This needs no thread.
            return [_describe_undecoded(value) for value in values]
        return await _describe_all(values, self._describe)

    def _is_spent(self) -> bool:
        return (self._paid_at - monotonic()) * WATCH_CPU_SHARE > WATCH_BURST_CPU_SECONDS

    def _describe(self, value: bytes) -> dict[str, str]:
        if self._is_spent():
            return _describe_undecoded(value)
        began = thread_time()
        described = _describe(value)
        self._paid_at = max(self._paid_at, monotonic()) + (thread_time() - began) / WATCH_CPU_SHARE
        return described


async def _describe_all(values: Sequence[bytes], describe: Callable[[bytes], dict[str, str]]) -> list[dict[str, str]]:
    if not any(value.startswith(MAGIC) for value in values):
        return [{"value": encode(value)} for value in values]
    # A large object takes seconds, in which a member must serve its other clients.
    return await run_on_thread(lambda: [describe(value) for value in values])


def _describe_undecoded(value: bytes) -> dict[str, str]:
    return {"value": encode(value)} | ({"kubernetes": NOT_DECODED} if value.startswith(MAGIC) else {})


def _describe(value: bytes) -> dict[str, str]:
    readable = readable_value(value, "Hex and Base64 show the stored bytes.")
    return {"value": encode(value)} | ({} if readable == value else {"kubernetes": readable.decode()})
