"""etcdctl watch."""

import signal

import pytest

from tests.unit.cli.etcdctl2.answers import CHANGE, CLEARED, DIRECTORY
from tests.unit.cli.etcdctl2.fake_member import Outcome, answer, etcdctl2, member_with


@pytest.fixture(autouse=True)
def keep_interrupts() -> object:
    before = signal.getsignal(signal.SIGINT)
    yield
    signal.signal(signal.SIGINT, before)


def test_the_first_change_ends_it_but_for_directories() -> None:
    with member_with(answer(DIRECTORY), answer(CHANGE)) as member:
        outcome = etcdctl2(member.url, "watch", "--after-index=5", "--recursive", "x")
    assert outcome == Outcome(0, "[set] /x/y\nv\n")
    assert member.requests == [f"GET /v2/keys/x?recursive=true&wait=true&waitIndex={index}" for index in (6, 7)]


def test_for_ever_ends_with_an_error() -> None:
    with member_with(answer(CHANGE), answer(CLEARED, 400)) as member:
        outcome = etcdctl2(member.url, "watch", "-f", "x")
    assert outcome == Outcome(4, "v\n", f"Error:  401: {CLEARED['message']} (c) [9]\n")


@pytest.mark.parametrize("line", ["-r x --after-index 5", "x -r --after-index=5", "-r x --after-index 5 --no-sync"])
def test_flags_count_behind_the_key(line):
    with member_with(answer(CHANGE)) as member:
        assert etcdctl2(member.url, "watch", *line.split()) == Outcome(0, "[set] /x/y\nv\n")
    assert member.requests == ["GET /v2/keys/x?recursive=true&wait=true&waitIndex=6"]
