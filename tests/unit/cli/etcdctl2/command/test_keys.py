"""The commands about keys: their requests, and what they refuse."""

import pytest

from tests.unit.cli.etcdctl2.fake_member import Outcome, answer, etcdctl2, member_with

FILE = answer({"action": "set", "node": {"key": "/x", "value": "v"}})
CHILD = {"key": "/d/e", "dir": True, "nodes": [{"key": "/d/e/f", "value": "v"}]}
DIRECTORY = answer({"action": "get", "node": {"key": "/d", "dir": True, "nodes": [CHILD]}})


@pytest.mark.parametrize(
    ("line", "request_line"),
    [
        ("get x --quorum", "GET /v2/keys/x?quorum=true&recursive=false&sorted=false"),
        ("ls --sort", "GET /v2/keys/?quorum=false&recursive=false&sorted=true"),
        ("set x v --swap-with-value a", "PUT /v2/keys/x?prevValue=a value=v"),
        ("set x v --swap-with-index -1", f"PUT /v2/keys/x?prevIndex={2**64 - 1} value=v"),
        ("update x v --ttl 3", "PUT /v2/keys/x?prevExist=true ttl=3&value=v"),
        ("mk x v", "PUT /v2/keys/x?prevExist=false value=v"),
        ("mk --ttl 3 --in-order x v", "POST /v2/keys/x ttl=3&value=v"),
        ("mkdir x", "PUT /v2/keys/x?dir=true&prevExist=false"),
        ("setdir x --ttl 3", "PUT /v2/keys/x?dir=true ttl=3"),
        ("updatedir x", "PUT /v2/keys/x?dir=true&prevExist=true"),
        ("rmdir x", "DELETE /v2/keys/x?dir=true"),
        ("rm x --with-index 5 --dir", "DELETE /v2/keys/x?dir=true&prevIndex=5"),
    ],
)
def test_requests(line: str, request_line: str) -> None:
    with member_with(FILE) as member:
        assert etcdctl2(member.url, *line.split()).code == 0
    assert member.requests == [request_line]


def test_directories_are_listed_but_not_got() -> None:
    with member_with(DIRECTORY, DIRECTORY, DIRECTORY) as member:
        assert etcdctl2(member.url, "ls", "-r", "d").out == "/d/e\n/d/e/f\n"
        assert etcdctl2(member.url, "ls", "-p", "d").out == "/d/e/\n/d/e/f\n"
        assert etcdctl2(member.url, "get", "d") == Outcome(1, "", "/d: is a directory\n")


def test_a_missing_value_is_read_from_standard_input() -> None:
    with member_with(FILE) as member:
        assert etcdctl2(member.url, "set", "x", stdin="a b\n").code == 0
        assert etcdctl2(member.url, "set", "x") == Outcome(1, "", "Error:  value required\n")
        assert etcdctl2(member.url, "set") == Outcome(1, "", "Error:  key required\n")
    assert member.requests == ["PUT /v2/keys/x value=a+b%0A"]
