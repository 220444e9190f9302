"""A thread that ends leaves its connections to the next one."""

import gc
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from math import inf

import pytest

from etcdkit import Client, EtcdError, OutcomeUnknown
from etcdkit.client.rpc import method, pool
from etcdkit.client.sync import connections
from etcdkit.client.sync.connections import IDLE_CLIENTS_MAX, IDLE_THREADS_MAX
from etcdkit.pb import rpc_pb2
from etcdkit.testing import EtcdServer, Link
from etcdkit.transport.grpc import dial
from etcdkit.transport.grpc.blocking import BlockingChannel
from tests.support.patience import PATIENCE_SECONDS, wait_until


@pytest.fixture
def client(etcd_env):
    with Client(timeout=PATIENCE_SECONDS) as client:
        yield client


@pytest.fixture
def sockets(etcd_env, monkeypatch):
    """All that the test connects."""
    made, connect = [], dial.connect
    monkeypatch.setattr(dial, "connect", lambda sock, place: made.append(sock) or connect(sock, place))
    monkeypatch.setattr(pool, "ANSWER_SECONDS", PATIENCE_SECONDS)
    return made


def in_thread(work, *arguments):
    with ThreadPoolExecutor(1) as thread:
        return thread.submit(work, *arguments).result()


def count_open(sockets):
    return sum(sock.fileno() >= 0 for sock in sockets)


@pytest.mark.parametrize("ping_after", [0, inf])
def test_threads_in_a_row_need_one_connection(client, sockets, monkeypatch, ping_after):
    monkeypatch.setattr(pool, "PING_AFTER_SECONDS", ping_after)
    for _ in range(20):
        in_thread(client.put, "a", "1")
    assert len(sockets) == 1


def test_a_lease_does_not_prevent_reuse(client, sockets):
    def request():
        with client.lease(600) as lease:
            client.renew_lease(lease)

    for _ in range(20):
        in_thread(request)
    assert len(sockets) < 10  # on a busy machine, a late thread of a lease may hold the idle one


def test_only_a_few_stay_open_and_close_ends_them(client, sockets):
    count = 2 * IDLE_THREADS_MAX
    barrier = threading.Barrier(count)
    with ThreadPoolExecutor(count) as threads:
        list(threads.map(lambda _: (client.get("a"), barrier.wait()), range(count)))
    assert (len(sockets), count_open(sockets)) == (count, IDLE_THREADS_MAX)
    client.close()
    assert count_open(sockets) == 0
    assert in_thread(client.put, "a", "1")


def test_a_forgotten_client_closes_them(sockets):
    in_thread(Client(timeout=PATIENCE_SECONDS).get, "a")
    wait_until(lambda: gc.collect() >= 0 and count_open(sockets) == 0)
    assert len(sockets) == 1


def test_only_the_latest_clients_keep_them(client, sockets):
    uncollected = [Client(timeout=PATIENCE_SECONDS) for _ in range(2 * IDLE_CLIENTS_MAX)]
    for each in uncollected:
        in_thread(client.get, "a")
        in_thread(each.get, "a")
    assert (len(sockets), count_open(sockets)) == (1 + len(uncollected), IDLE_CLIENTS_MAX)
    for _ in range(3):
        in_thread(uncollected[0].get, "a")
    assert len(sockets) == 2 + len(uncollected)


def test_after_a_long_pause_they_are_replaced(client, sockets, monkeypatch):
    in_thread(client.put, "a", "1")
    monkeypatch.setattr(connections, "UNUSED_SECONDS_MAX", -inf)
    in_thread(client.put, "a", "2")
    assert (len(sockets), count_open(sockets)) == (2, 1)


def test_what_the_program_may_hold_is_not_passed_on(client):
    def save():
        client.get("a")
        return client.rpc

    assert in_thread(save) is not in_thread(save)


def test_a_write_notices_that_the_member_has_closed_the_connection(monkeypatch):
    for name in ("IDLE_SECONDS", "PING_AFTER_SECONDS"):  # however soon it follows
        monkeypatch.setattr(pool, name, inf)
    with EtcdServer() as server, server.client(timeout=PATIENCE_SECONDS) as client:
        revision = in_thread(client.put, "a", "1")
        server.kill()
        server.start()
        assert in_thread(client.put, "a", "2") == revision + 1


@pytest.mark.slow
@pytest.mark.parametrize("ping_after", [0, inf])
def test_a_write_avoids_a_connection_that_has_gone_silent(etcd_env, monkeypatch, ping_after):
    monkeypatch.setattr(pool, "PING_AFTER_SECONDS", ping_after)
    with (
        Link(etcd_env.endpoint) as link,
        Client([link.endpoint, etcd_env.endpoint], timeout=PATIENCE_SECONDS) as client,
    ):
        for _ in range(4):
            in_thread(client.put, "a", "1")
        link.cut()
        for _ in range(4):
            in_thread(client.put, "a", "1")
        assert client.get("a").version == 8


@pytest.mark.slow
def test_a_write_is_not_sent_to_the_only_member_while_it_hangs(monkeypatch):
    monkeypatch.setattr(pool, "PING_AFTER_SECONDS", inf)
    with EtcdServer() as server, server.client(timeout=PATIENCE_SECONDS) as client:
        in_thread(client.put, "a", "1")
        server.pause()
        with pytest.raises(EtcdError) as caught:
            in_thread(lambda: client.put("a", "2", timeout=0.3))
        server.resume()

        assert not isinstance(caught.value, OutcomeUnknown)
        in_thread(client.put, "a", "3")
        assert client.get("a").version == 2


@pytest.mark.parametrize(
    ("calls", "count"),
    [("get get compare", 0), ("put put put", 1), ("get put get put", 1), ("delete", 1), ("grant", 1)],
)
def test_only_the_first_write_of_a_thread_costs_a_ping(client, sockets, monkeypatch, calls, count):
    pings, check_alive = [], BlockingChannel.check_alive
    monkeypatch.setattr(BlockingChannel, "check_alive", lambda *given: pings.append(check_alive(*given)))
    monkeypatch.setattr(pool, "PING_AFTER_SECONDS", inf)
    work = {
        "get": lambda: client.get("a"),
        "compare": lambda: client.call(method.KV_TXN_READ, rpc_pb2.TxnRequest()),
        "put": lambda: client.put("a", "1"),
        "delete": lambda: client.delete("a"),
        "grant": lambda: client.call(method.LEASE_GRANT, rpc_pb2.LeaseGrantRequest(TTL=60)),
    }

    for _ in range(3):  # the first thread makes the connection
        in_thread(lambda: [work[name]() for name in calls.split()])

    assert (len(pings), len(sockets)) == (2 * count, 1)


def test_a_login_leaves_no_connection_open(sockets):
    with EtcdServer(root_password="secret") as server, server.client(timeout=PATIENCE_SECONDS) as client:
        sockets.clear()
        client.get("a")
        assert len(sockets) == 2
        wait_until(lambda: count_open(sockets) == 1)
        client.put("a", "1")
        assert len(sockets) == 2


GREENLETS = """
import gevent.monkey; gevent.monkey.patch_all()
from etcdkit import Client
from etcdkit.client.rpc import pool
pool.ANSWER_SECONDS = 600
client = Client(timeout=None)

def request():
    client.put("a", "1")
    return client._connections.current()

def serve():
    used = gevent.spawn(request).get()
    gevent.sleep(0.001)
    return used

(used,) = {serve() for _ in range(20)}
assert gevent.get_hub().threadpool.apply(request) is not used  # that thread has another hub
"""


def test_greenlets_of_one_hub_reuse_a_connection(etcd_env):
    result = subprocess.run([sys.executable, "-c", GREENLETS], capture_output=True, text=True)
    assert (result.returncode, result.stderr) == (0, "")
