"""The words of `etcdctl watch`: keys from the line or the environment, and the command after `--`."""

from collections.abc import Mapping

import pytest

from etcdkit.cli.common.exits import Exit
from etcdkit.cli.common.flags import FlagSet
from etcdkit.cli.etcdctl.command.watch_command import WatchCommand, parse_watch
from etcdkit.cli.etcdctl.table import WATCH_FLAGS


def parse(line: str, environment: Mapping[str, str] | None = None) -> WatchCommand:
    return parse_watch(FlagSet(WATCH_FLAGS).parse(line.split()), environment or {})


def test_a_key_and_a_command() -> None:
    watch = parse("--rev=3 --prev-kv a b -- echo changed")

    assert (watch.request.key, watch.request.range_end, watch.request.start_revision) == (b"a", b"b", 3)
    assert watch.request.prev_kv
    assert watch.command == ["echo", "changed"]


def test_the_key_may_come_from_the_environment() -> None:
    watch = parse("", {"ETCDCTL_WATCH_KEY": "a", "ETCDCTL_WATCH_RANGE_END": "c"})

    assert (watch.request.key, watch.request.range_end) == (b"a", b"c")


@pytest.mark.parametrize(
    ("line", "environment", "text"),
    [
        ("", {}, "bad number of arguments"),
        ("a --", {}, "found separator --, but no commands"),
        ("--prefix a b", {}, "mutually exclusive"),
        ("a", {"ETCDCTL_WATCH_KEY": "b"}, "found conflicting environment key"),
        ("", {"ETCDCTL_WATCH_RANGE_END": "b"}, 'ETCDCTL_WATCH_KEY is empty but got ETCDCTL_WATCH_RANGE_END="b"'),
    ],
)
def test_lines_that_are_refused(line: str, environment: Mapping[str, str], text: str) -> None:
    with pytest.raises(Exit, match=text):
        parse(line, environment)
