"""Errors that people read."""

import asyncio
import pickle
import socket
from collections.abc import Awaitable, Callable, Iterator
from pathlib import Path

import pytest

import etcdkit
from etcdkit import AsyncClient, Client
from etcdkit.base.errors import DEADLINE_EXCEEDED, UNAVAILABLE, EtcdError, KeyNotFound
from etcdkit.client.core.failure import explain
from etcdkit.client.errors import NotSent, Unreachable
from etcdkit.client.rpc.errors import call_reason, client_error, dial_error, preface_error, wait_error


@pytest.mark.parametrize(
    ("cause", "text"),
    [
        (ConnectionRefusedError(111, "Connection refused"), "connection refused: a:1"),
        (ConnectionRefusedError(111, "Connect call failed ('1.2.3.4', 1)"), "connection refused: a:1"),
        (TimeoutError(), "i/o timeout: a:1"),
        (UnicodeError(), "lookup a: no such host: a:1"),
    ],
)
def test_a_cause_is_told_with_its_endpoint(cause: Exception, text: str) -> None:
    explained = explain(client_error(wait_error(dial_error("a:1", "tcp", cause))))
    assert (type(explained), str(explained)) == (NotSent, text)


def test_a_server_that_is_no_etcd() -> None:
    assert str(explain(client_error(preface_error(None, "a:1")))) == "no etcd answers: a:1"


def test_a_call_without_an_answer() -> None:
    lost = EtcdError("transport is closing", UNAVAILABLE)
    assert call_reason(lost, "a:1") == "connection lost: a:1"
    assert call_reason(EtcdError("", DEADLINE_EXCEEDED), "a:1") == "no answer in time from a:1"


def test_what_the_server_said_stays() -> None:
    error = KeyNotFound()
    assert explain(error) is error


@pytest.mark.parametrize(
    ("text", "code", "caught_by"),
    [
        ("etcdserver: request timed out", 14, "PossiblyApplied"),
        ("etcdserver: server stopped", 14, "PossiblyApplied"),
        ("transport is closing", 14, "PossiblyApplied Unreachable"),
        ("context canceled", 1, "PossiblyApplied"),
        ("unexpected HTTP status code received from server: 500", 2, "PossiblyApplied"),
        ("etcdserver: permission denied", 7, "AuthError"),
        ("etcdserver: authentication failed, invalid user ID or password", 3, "AuthError"),
        ("auth: invalid auth token", 2, "AuthError"),
        ("etcdserver: key is not provided", 3, "InvalidRequest"),
        ("grpc: received message larger than max (9 vs. 8)", 8, "InvalidRequest"),
        ("etcdserver: too many requests", 2, ""),
        ("etcdserver: mvcc: database space exceeded", 8, ""),
    ],
)
def test_the_base_classes_of_a_failed_write(text, code, caught_by):
    error = explain(client_error(EtcdError(text, code)), is_write=True)
    bases = ("PossiblyApplied", "Unreachable", "AuthError", "InvalidRequest")
    assert [name for name in bases if isinstance(error, getattr(etcdkit, name))] == caught_by.split()


def test_errors_keep_their_attributes_when_pickled():
    for kind in (etcdkit.Compacted, etcdkit.Restored, etcdkit.OutcomeUnknown, etcdkit.InvalidEndpoint):
        error = kind()
        error.reason, error.revision, error.is_unsent = "why", 7, True
        copy = pickle.loads(pickle.dumps(error))
        assert (type(copy), copy, copy.reason, copy.revision, copy.is_unsent) == (kind, error, "why", 7, True)


# Which of them it is depends on how far the client came in its time.
NO_ETCD = "^(connection refused:|connection lost:|i/o timeout:|no answer in time from) "


@pytest.fixture(params=["refuses", "hangs"])
def dead_endpoint(request: pytest.FixtureRequest) -> Iterator[str]:
    """An endpoint at which no etcd answers."""
    with socket.socket() as listener:
        listener.bind(("127.0.0.1", 0))
        if request.param == "hangs":
            listener.listen()
        yield f"127.0.0.1:{listener.getsockname()[1]}"


def test_each_call_fails_in_time_and_names_the_endpoint(dead_endpoint: str, tmp_path: Path) -> None:
    with Client(dead_endpoint, timeout=0.05) as client:
        calls: tuple[Callable[[], object], ...] = (
            lambda: client.get("a"),
            client.maintenance.disarm,
            client.watch("a").__enter__,
            client.watch("a").read,
            lambda: client.maintenance.save_snapshot(tmp_path / "db"),
        )
        for call in calls:
            with pytest.raises(Unreachable, match=f"{NO_ETCD}{dead_endpoint}$"):
                call()
        assert list(tmp_path.iterdir()) == [], "no part of a snapshot stays behind"


def test_each_asynchronous_call_fails_in_time_and_names_the_endpoint(dead_endpoint: str, tmp_path: Path) -> None:
    async def scenario() -> None:
        async with AsyncClient(dead_endpoint, timeout=0.05) as client:
            calls: tuple[Callable[[], Awaitable[object]], ...] = (
                lambda: client.get("a"),
                client.maintenance.disarm,
                client.watch("a").__aenter__,
                client.watch("a").read,
                lambda: client.maintenance.save_snapshot(tmp_path / "db"),
            )
            for call in calls:
                with pytest.raises(Unreachable, match=f"{NO_ETCD}{dead_endpoint}$"):
                    await call()

    asyncio.run(scenario())
