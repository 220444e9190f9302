"""Traffic/Top: the busiest clients and prefixes of the last minute.

While authentication is on, a user who is not root sees only their own rows of clients, and only the prefixes below
which they may read everything. Prefixes of v2 are shown only while every client may read them.
"""

from typing import Final

from etcdkit.api.traffic.load import CLIENTS, DEPTH_MAX, PREFIX_BYTES_MAX, RowKey, Table, largest
from etcdkit.api.traffic.traffic import Traffic
from etcdkit.api.traffic.visit import LoadRow
from etcdkit.api.v3.dispatch import auth_info_of, unary
from etcdkit.api.v3.header import HeaderEncoder
from etcdkit.base.errors import INVALID_ARGUMENT, EtcdError, PermissionDenied
from etcdkit.client.rpc.request import prefix_end
from etcdkit.pb.traffic_pb2 import TopRequest, TopResponse, TopRow
from etcdkit.state.auth import AuthStore
from etcdkit.state.request.auth_info import NO_AUTH_INFO, AuthInfo
from etcdkit.transport.grpc.call import Call

DEPTH_DEFAULT: Final = 2
LIMIT_DEFAULT: Final = 10
# A full table keeps at least so many of its largest rows.
LIMIT_MAX: Final = 100


class TopApi:
    """The handler of Top."""

    def __init__(self, traffic: Traffic, header: HeaderEncoder, auth: AuthStore) -> None:
        self._traffic = traffic
        self._header = header
        self._auth = auth
        self.top = unary(TopRequest.FromString, self._top)

    def _top(self, call: Call, request: TopRequest) -> None:
        if request.depth > DEPTH_MAX or request.limit > LIMIT_MAX:
            text = f"etcdserver: the depth must be at most {DEPTH_MAX}, and the limit at most {LIMIT_MAX}"
            raise EtcdError(text, INVALID_ARGUMENT)
        user, load, limit = auth_info_of(call) or NO_AUTH_INFO, self._traffic.load, request.limit or LIMIT_DEFAULT
        slots, is_root = load.current_slots(), self._auth.is_admin(user)
        total = _sum([slot.total for slot in slots])
        clients = largest(_merge([slot.tables[CLIENTS] for slot in slots]), request.by_bytes)
        clients = [(key, row) for key, row in clients if is_root or key[1] == user.username][:limit]
        prefixes = largest(_merge([slot.tables[request.depth or DEPTH_DEFAULT] for slot in slots]), request.by_bytes)
        prefixes = [(key, row) for key, row in prefixes if self._may_read(user, key, is_root=is_root)][:limit]
        response = TopResponse(
            seconds=load.seconds(),
            is_sampled=any(slot.is_sampled for slot in slots),
            total=_message(total),
            clients=[_message(row, address=address, user=name) for (address, name), row in clients],
            prefixes=[_message(row, prefix=space.encode() + prefix) for (space, prefix), row in prefixes],
            other_clients=_rest(total, clients),
            other_prefixes=_rest(total, prefixes),
        )
        call.respond(self._header.encode(0) + response.SerializeToString())

    def _may_read(self, user: AuthInfo, key: RowKey, *, is_root: bool) -> bool:
        space, prefix = key
        if space:
            return not self._traffic.is_v2_protected()
        if is_root:
            return True
        is_whole_key = not prefix.endswith(b"/") and len(prefix) < PREFIX_BYTES_MAX
        try:
            self._auth.check_read(user, prefix, b"" if is_whole_key else prefix_end(prefix))
        except PermissionDenied:
            return False
        return True


def _merge(tables: list[Table]) -> Table:
    merged: Table = {}
    for table in tables:
        for key, row in table.items():
            merged.setdefault(key, LoadRow()).add(row, 1)
    return merged


def _sum(rows: list[LoadRow]) -> LoadRow:
    total = LoadRow()
    for row in rows:
        total.add(row, 1)
    return total


def _rest(total: LoadRow, shown: list[tuple[RowKey, LoadRow]]) -> TopRow:
    rest = _sum([total])
    rest.add(_sum([row for _, row in shown]), -1)
    return _message(rest)


def _message(row: LoadRow, *, address: str = "", user: bytes = b"", prefix: bytes = b"") -> TopRow:
    return TopRow(
        address=address,
        user=user,
        prefix=prefix,
        requests=row.requests,
        writes=row.writes,
        refused=row.refused,
        bytes_received=row.bytes_received,
        bytes_sent=row.bytes_sent,
    )
