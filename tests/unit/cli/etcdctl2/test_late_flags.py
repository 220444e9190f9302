"""No flag behind a command's arguments is ignored, and no value is taken for a flag."""

import signal

import pytest

from etcdkit.cli.etcdctl2.command import exec_watch
from tests.unit.cli.etcdctl2.answers import CHANGE, CLEARED
from tests.unit.cli.etcdctl2.fake_member import answer, etcdctl2, member_with


def test_a_condition_counts():
    with member_with(answer(CHANGE)) as member:
        etcdctl2(member.url, "rm", "-r", "x", "--with-value", "old")
    assert "prevValue=old" in member.requests[0]


def test_a_global_flag_counts():
    with member_with() as first, member_with(answer(CHANGE)) as meant:
        etcdctl2(first.url, "rm", "x", "--endpoints", meant.url)
    assert (len(first.requests), len(meant.requests)) == (0, 1)


def test_an_unknown_flag_is_refused():
    with member_with() as member:
        outcome = etcdctl2(member.url, "set", "x", "new", "--swap-with", "old")
    assert outcome.code == 1 and "flag provided but not defined: -swap-with" in str(outcome)
    assert not member.requests


@pytest.mark.parametrize("line", ["set x -5", "set x --debug", "mk --in-order x -h", "set -- x v --unknown"])
def test_a_value_may_look_like_a_flag(line):
    with member_with(answer(CHANGE)) as member:
        assert etcdctl2(member.url, *line.split()).code == 0
    assert len(member.requests) == 1


@pytest.mark.parametrize(
    ("line", "program"),
    [
        ("-r x --after-index 5 -- grep -r a", "grep -r a"),
        ("--after-index 5 -r x -- git log -- a", "git log -- a"),
        ("-r x --no-sync --after-index 5 -- true", "true"),
        ("--after-index 5 --recursive=true sh -c true -- x", "sh -c true"),
        ("--after-index 5 -r grep -r a x", "grep -r a"),
    ],
)
def test_a_program_keeps_its_own_flags(line, program, monkeypatch):
    started = []
    monkeypatch.setattr(signal, "signal", lambda *_: None)
    monkeypatch.setattr(exec_watch, "_start", lambda command, event: started.append(command))
    with member_with(answer(CHANGE), answer(CLEARED, 400)) as member:
        etcdctl2(member.url, "exec-watch", *line.split())
    assert member.requests[0] == "GET /v2/keys/x?recursive=true&wait=true&waitIndex=6"
    assert started == [program.split()]
