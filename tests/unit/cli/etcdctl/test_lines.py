"""Typed lines: words, comparisons, operations."""

import io
import os
import pty
from types import SimpleNamespace

import pytest

from etcdkit.cli.common.exits import BAD_ARGS, INVALID_INPUT, Exit
from etcdkit.cli.etcdctl.command.compare import CompareError, parse_compare
from etcdkit.cli.etcdctl.command.lines import split_line
from etcdkit.cli.etcdctl.command.txn import _read_arrived, _read_part, parse_operation
from etcdkit.client.rpc.request import compare
from etcdkit.pb import rpc_pb2 as rpc


@pytest.mark.parametrize(
    ("line", "words"),
    [
        ("put  a   b", ["put", "a", "b"]),
        (r'put a "b c\n\x41"', ["put", "a", "b c\nA"]),
        ("put a 'b \\n c'", ["put", "a", "b \\n c"]),
        ('put a"b"c d', ["put", 'a"b"c', "d"]),
        ('put "a"b', ["put", "a", "b"]),
        ('put "bc', ["put", "bc"]),
        ("put `b c`", ["put", "`b", "c`"]),
        ('put "" x', ["put", "", "x"]),
        ("", []),
        ("del a\u3000m", ["del", "a\u3000m"]),
        ("put\tweight 10\xa0kg\r", ["put", "weight", "10\xa0kg"]),
        ("put \va\x1c\x85b \u2028", ["put", "\va\x1c\x85b", "\u2028"]),
    ],
)
def test_lines_are_split_at_blanks_and_quotes(line: str, words: list[str]) -> None:
    assert words == split_line(line)


def test_only_gos_white_space_is_trimmed_from_a_line(monkeypatch: pytest.MonkeyPatch) -> None:
    """U+001F is white space for Python alone."""
    monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO("\u3000del a\x1f\r\n\xa0\ndel b\n".encode())))
    assert list(_read_part(["it"])) == ["del a\x1f"]


def test_a_transaction_does_not_wait_for_the_end_of_a_terminal_that_counts_as_seekable(monkeypatch):
    class TerminalOfMacos(io.BufferedReader):
        def seekable(self):
            return True

        def read(self, size):
            assert not os.get_blocking(self.fileno()), "it would wait for Ctrl-D"
            return super().read(size)

    keyboard, terminal = pty.openpty()
    with open(keyboard, "rb"), TerminalOfMacos(io.FileIO(terminal)) as typed:
        monkeypatch.setattr("sys.stdin", SimpleNamespace(buffer=typed))
        assert _read_arrived() == b"" and os.get_blocking(terminal)


def test_a_bad_escape_ends_the_program() -> None:
    with pytest.raises(Exit) as caught:
        split_line(r'put "a\qb"')
    assert (caught.value.code, caught.value.text) == (INVALID_INPUT, "invalid syntax")


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ('mod("k") > "5"', compare("mod", b"k", ">", 5)),
        ("ver(`k`)\t=\t`1` ", compare("version", b"k", "=", 1)),
        ('mod("k")\u3000>\xa0"5"', compare("mod", b"k", ">", 5)),
        ('c("a b") != "0"', compare("create", b"a b", "!=", 0)),
        (r'val("k\x00") < "v\n"', compare("value", b"k\x00", "<", b"v\n")),
        ('lease("k") = "ff"', compare("lease", b"k", "=", 255)),
    ],
)
def test_comparisons(line: str, expected: rpc.Compare) -> None:
    assert expected == parse_compare(line)


@pytest.mark.parametrize(
    ("line", "text"),
    [
        ("foo", "malformed comparison: foo"),
        ("mod(foo) > 1", 'malformed comparison: mod(foo) > 1; got mod("")  ""'),
        ('mod("k")>"0"', 'malformed comparison: mod("k")>"0"; got mod("k")  ""'),
        ('mod("k") >"0"', 'malformed comparison: mod("k") >"0"; got mod("k") >"0" ""'),
        ('MOD("k") > "1"', 'malformed comparison: MOD("k") > "1" (unknown target MOD)'),
        ('mod("k") >= "1"', 'malformed comparison: mod("k") >= "1" (unknown operator >=)'),
        ('mod("k") > "x"', 'invalid txn compare request: mod("k") > "x"'),
    ],
)
def test_wrong_comparisons(line: str, text: str) -> None:
    with pytest.raises(CompareError) as caught:
        parse_compare(line)
    assert text == str(caught.value)


def test_operations() -> None:
    assert parse_operation('put k "a b" --prev-kv') == rpc.PutRequest(key=b"k", value=b"a b", prev_kv=True)
    assert parse_operation("get k --limit=2") == rpc.RangeRequest(key=b"k", limit=2)
    assert parse_operation("del k --prefix") == rpc.DeleteRangeRequest(key=b"k", range_end=b"l")


@pytest.mark.parametrize(
    ("line", "code"),
    [("get", 3), ("watch k", 3), ("get k -w json", 3), ("get -h", 3), ("put k", 128), ("put k a b", 128)],
)
def test_wrong_operations(line: str, code: int) -> None:
    with pytest.raises(Exit) as caught:
        parse_operation(line)
    assert code == caught.value.code
    assert code in (INVALID_INPUT, BAD_ARGS)
