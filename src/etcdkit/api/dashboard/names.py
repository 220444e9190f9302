"""Reads the names of keys in order, as far as the user may read them.

etcd refuses a whole range if one part of it is not permitted. The ranges that the user's roles name are read instead.
"""

from etcdkit.api.dashboard.access import list_readable_ranges
from etcdkit.api.dashboard.calls import ClusterCalls
from etcdkit.base.errors import PERMISSION_DENIED, EtcdError
from etcdkit.base.loop.tasks import wait_for_turn
from etcdkit.client.rpc import method
from etcdkit.client.rpc.request import ZERO_BYTE, range_request
from etcdkit.pb import rpc_pb2 as rpc


class NameReader:
    """Reads names for one request of the page. Without the name of the `user`, a refusal is final."""

    def __init__(self, calls: ClusterCalls, user: str) -> None:
        self._calls = calls
        self._user = user
        self._readable: list[tuple[bytes, bytes]] | None = None  # None: nothing was refused so far.

    async def read(self, start: bytes, end: bytes, limit: int) -> rpc.RangeResponse:
        """Return the first names from `start` to before `end`. If `more` is set, further ones may follow."""
        if self._readable is None:
            try:
                return await self._read_range(start, end, limit)
            except EtcdError as error:
                if error.code != PERMISSION_DENIED or not self._user:
                    raise
            self._readable = await list_readable_ranges(self._calls, self._user)
        # The ranges may overlap. They are sorted by their start, so the first one with a key has the first key.
        for low, high in self._readable:
            first = max(start, low)
            after = min((each for each in (end, high) if each != ZERO_BYTE), default=ZERO_BYTE)
            if after == ZERO_BYTE or first < after:
                answer = await self._read_range(first, after, limit)
                if answer.kvs:
                    answer.more = True
                    return answer
        return rpc.RangeResponse()

    async def _read_range(self, start: bytes, end: bytes, limit: int) -> rpc.RangeResponse:
        """Read at the newest revision: at an older one, etcd would look at all keys up to `end`."""
        request = range_request(
            start or ZERO_BYTE, range_end=end, limit=limit, keys_only=True, serializable=self._calls.is_one_member
        )
        answer = await self._calls.call(method.KV_RANGE, request)
        # A member answers itself at once: without this, its other clients would wait for the whole listing.
        await wait_for_turn("dashboard")
        return answer
