"""Which member is asked, how often, and what is said when none answers."""

import socket
from time import monotonic

import pytest

from etcdkit.cli.etcdctl2.client import ClientError, ClusterUnavailable, CommandTimedOut, V2ClientRequest
from tests.support.harness import free_port
from tests.support.patience import PATIENCE_SECONDS
from tests.unit.cli.etcdctl2.fake_member import answer, client, member_with

DEAD = "http://127.0.0.1:1"
REFUSED = "dial tcp 127.0.0.1:1: connect: connection refused"
GET = V2ClientRequest("GET", "/v2/keys/a b", {"x": "1", "a": "&"})


def test_requests_are_escaped_and_signed() -> None:
    with member_with(answer(b"")) as member:
        client(member.url + "/", credentials=("root", "a:b")).ask(GET)
    assert member.requests == ["GET /v2/keys/a%20b?a=%26&x=1"]
    assert "Authorization: Basic cm9vdDphOmI=\r\n" in member.heads[0]


def test_the_next_member_is_asked_and_stays_the_first() -> None:
    with member_with(*[answer(b"")] * 8) as member:
        asked = client(DEAD, member.url)
        for _ in range(8):
            assert asked.ask(GET).status == 200
        assert asked._first == asked.endpoints.index(member.url)


def test_all_failures_are_told() -> None:
    with member_with(answer(b"", 503), answer(b"", 502)) as member:
        for reason in ("has no leader", "returns server error [Bad Gateway]"):
            with pytest.raises(ClusterUnavailable) as error:
                client(member.url).ask(GET)
            assert error.value.details == f"error #0: client: etcd member {member.url} {reason}\n"
            assert not error.value.is_connection
    with pytest.raises(ClusterUnavailable) as error:
        client(DEAD).ask(GET)
    assert error.value.is_connection


def test_what_must_not_be_done_twice_is_sent_once() -> None:
    asked = client(DEAD, DEAD + "/")
    with pytest.raises(ClientError) as error:
        asked.ask(GET, is_sent_once=True)
    assert str(error.value) == REFUSED


def test_redirections_are_followed_but_not_for_ever() -> None:
    with member_with(answer(b"here")) as member:
        with member_with(answer(b"", 307, Location=f"{member.url}/y?z=1"), answer(b"", 302)) as first:
            assert client(first.url).ask(GET).body == b"here"
            with pytest.raises(ClusterUnavailable, match="location header not set"):
                client(first.url).ask(GET)
        assert member.requests == ["GET /y?z=1"]
    port = free_port()
    back = [answer(b"", 302, Location=f"http://127.0.0.1:{port}/")] * 11
    with member_with(*back, port=port) as member, pytest.raises(ClusterUnavailable, match="too many redirects"):
        client(member.url).ask(GET)


def test_the_deadline_of_the_command_ends_the_search() -> None:
    with pytest.raises(CommandTimedOut, match="^context deadline exceeded$"):
        client(DEAD).ask(GET, monotonic() - 1)


def test_the_question_after_a_timeout_adds_only_a_part_of_it(monkeypatch):
    monkeypatch.setattr("etcdkit.cli.etcdctl2.client.EXPLAIN_SECONDS", PATIENCE_SECONDS)
    began_at = monotonic()

    with socket.create_server(("127.0.0.1", 0)) as silent, pytest.raises(CommandTimedOut):
        client(f"http://127.0.0.1:{silent.getsockname()[1]}").ask(GET, until=began_at + 0.2)

    assert monotonic() - began_at < PATIENCE_SECONDS
