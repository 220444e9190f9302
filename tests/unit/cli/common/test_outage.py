"""When a command says that it cannot reach its cluster."""

import ssl

import pytest

from etcdkit.base.errors import UNAVAILABLE, EtcdError, NoLeader
from etcdkit.cli.common.outage import REASONS_MAX, OutageNotice
from etcdkit.client.rpc.client import RpcClient


def printed(capsys, attempts, dial_seconds=3, limit_seconds=None):
    """`attempts`: by their time, the text of each failure, or None for an answer."""
    now = 0
    notice = OutageNotice("watch", dial_seconds, limit_seconds=limit_seconds, clock=lambda: now)
    for now in attempts:
        notice.note(attempts[now] and EtcdError(attempts[now], UNAVAILABLE))
    return capsys.readouterr().err.splitlines()


def test_short_outages_are_silent(capsys):
    assert printed(capsys, {0: "lost", 2.9: "refused", 4: None, 100: "lost", 101: None}) == []


def test_each_reason_is_named_once_in_each_outage(capsys):
    attempts = {0: "lost", 3: "refused", 4: "expired", 5: "refused", 6: None, 7: None, 8: "lost", 11: "refused"}
    refused, expired = (f"watch is interrupted ({reason}); retrying" for reason in ("refused", "expired"))

    assert printed(capsys, attempts) == [refused, expired, "watch has resumed", refused]


def test_reasons_that_never_repeat_do_not_fill_the_log(capsys):
    assert len(printed(capsys, {n: f"port {n}" for n in range(60)})) == REASONS_MAX


@pytest.mark.parametrize("dial_seconds", [0.5, 2, 30])
def test_a_cluster_that_never_answers_is_named_after_the_dial_timeout(capsys, dial_seconds):
    assert printed(capsys, {0: "refused", dial_seconds - 0.1: "refused"}, dial_seconds) == []
    assert len(printed(capsys, {dial_seconds: "i/o timeout"}, dial_seconds)) == 1


def test_the_reason_is_repeated_once_a_minute(capsys):
    assert printed(capsys, dict.fromkeys(range(183), "refused")) == ["watch is interrupted (refused); retrying"] * 3


@pytest.mark.parametrize("reason", ["refused", NoLeader.text])
@pytest.mark.parametrize(("limit", "quiet"), [(1, 2), (5, 6), (10, 11), (3600, 30)])
def test_a_command_with_a_time_limit_speaks_only_if_it_is_overdue_or_the_limit_is_long(capsys, reason, limit, quiet):
    assert printed(capsys, dict.fromkeys(range(100, 100 + quiet), reason), limit_seconds=limit) == []
    assert len(printed(capsys, dict.fromkeys(range(100, 101 + quiet), reason), limit_seconds=limit)) == 1


def test_the_scheme_is_suspected_only_before_the_first_answer(capsys):
    first, _, later = printed(capsys, {3: "EOF: a:1", 4: None, 5: "EOF: a:1", 8: "EOF: a:1"})
    assert "https://" in first and "https://" not in later


@pytest.mark.parametrize(
    ("endpoint", "has_ca", "has_hint"),
    [("a:1", False, True), ("http://a:1", True, True), ("https://a:1", False, False), ("a:1", True, False)],
)
def test_the_scheme_is_suspected_only_without_tls(capsys, endpoint, has_ca, has_hint):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT) if has_ca else None
    with RpcClient([endpoint, "https://b:1", "http://c:1"], ssl_context=context) as client:
        OutageNotice("watch", 0, limit_seconds=None).follow(client)
        client.on_attempt(EtcdError("no etcd answers: a:1", UNAVAILABLE))
    assert ("https://" in capsys.readouterr().err) == has_hint
