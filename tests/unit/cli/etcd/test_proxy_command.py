"""Words and flags before and behind `start`."""

import pytest

from etcdkit.cli.etcd.proxy_command import run_proxy


@pytest.mark.parametrize(
    ("words", "code", "first_line"),
    [
        ("", 0, "gateway related command"),
        ("stop", 0, "gateway related command"),
        ("start -h", 0, "start the gateway"),
        ("-h start", 0, "start the gateway"),
        ("--foo start start", 1, "Error: unknown flag: --foo"),
        ("start --endpoints", 1, "Error: flag needs an argument: --endpoints"),
    ],
)
def test_what_is_printed(words: str, code: int, first_line: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert run_proxy(["etcd", "gateway", *words.split()]) == code

    printed = capsys.readouterr()
    assert (printed.err if code else printed.out).splitlines()[0] == first_line
