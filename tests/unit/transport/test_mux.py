"""Which connections are taken. Who serves them is tried in `test_server`."""

import asyncio
import resource
import sys

from etcdkit.transport.mux import RESERVED_BY_CLIENTS, RESERVED_BY_PEERS, Mux, descriptor_limit, next_descriptor
from tests.unit.log_lines import Lines, logger_with


def test_connections_leave_file_descriptors_to_the_member() -> None:
    loop = asyncio.new_event_loop()
    limit = descriptor_limit(RESERVED_BY_CLIENTS)
    given_out = iter([limit - 1, limit])
    mux = Mux(loop=loop, http2=None, http1=None, next_descriptor=lambda: next(given_out))

    refused = []
    for _ in range(2):
        mux.connection()
        refused.append(mux.refused_count)

    assert refused == [0, 1]
    loop.close()


def test_clients_that_are_turned_away_are_logged_once() -> None:
    loop, lines = asyncio.new_event_loop(), Lines()
    mux = Mux(loop=loop, http2=None, http1=None, next_descriptor=lambda: sys.maxsize, log=logger_with(lines))

    for _ in range(3):
        mux.connection()

    assert [line["msg"] for line in lines.lines] == ["too many open files; new connections are closed until others end"]
    loop.close()


def test_clients_leave_some_to_the_other_members() -> None:
    soft, _ = resource.getrlimit(resource.RLIMIT_NOFILE)

    assert 0 < next_descriptor() < descriptor_limit(RESERVED_BY_CLIENTS) < descriptor_limit(RESERVED_BY_PEERS) < soft
