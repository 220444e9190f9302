"""When a command says that it cannot reach its cluster."""

from etcdkit.base.errors import UNAVAILABLE, EtcdError
from etcdkit.cli.etcdctl.outage import REASONS_MAX, OutageNotice


def printed(capsys, attempts):
    """`attempts`: by their time, the text of each failure, or None for an answer."""
    now = 0
    notice = OutageNotice("watch", lambda: now)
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
    assert len(printed(capsys, {n: f"port {n}" for n in range(100)})) == REASONS_MAX
