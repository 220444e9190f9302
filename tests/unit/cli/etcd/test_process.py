"""Scripts find the process by its name, and signals do to it what they do to Go's etcd."""

import signal
import sys
import urllib.request
from contextlib import closing, contextmanager
from pathlib import Path

import pytest

from etcdkit.cli.programs import etcd, etcdutl
from tests.support.harness import clean_environment
from tests.support.hosts.installed import Service, loopback
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS
from tests.support.reference import reference_binary

pytestmark = pytest.mark.medium

# All others end or stop Go's etcd, too. Its runtime reserves the real-time signals up to 34.
NAMES = "USR1 USR2 PIPE ALRM CHLD CONT URG XCPU XFSZ VTALRM PROF WINCH IO PWR RTMAX"
HARMLESS = [signal.Signals[f"SIG{name}"] for name in NAMES.split()]


@contextmanager
def serving(command, folder):
    variables = loopback({"ETCD_DATA_DIR": str(folder / "data")})
    with closing(Service(command, clean_environment(variables), folder)) as member:
        member.wait_until_ready()
        yield member, variables["ETCD_LISTEN_CLIENT_URLS"]


@pytest.mark.slow
@pytest.mark.parametrize("find", [ours_binary, reference_binary], ids=["ours", "real"])
def test_only_some_signals_end_a_member(find, tmp_path):
    with serving([str(find("etcd"))], tmp_path) as (member, url):
        for number in HARMLESS:
            member.process.send_signal(number)
        urllib.request.urlopen(f"{url}/health", timeout=PATIENCE_SECONDS).close()

        member.process.send_signal(signal.SIGQUIT)
        code, output = member.wait_until_ended()

    assert code == 2
    assert ("most recent call first" if find is ours_binary else "goroutine") in output


def test_the_command_line_begins_with_etcd(tmp_path):
    command = [str(ours_binary("etcd")), "--initial-cluster-token", "a b"]
    with serving(command, tmp_path) as (member, _):
        process = Path(f"/proc/{member.process.pid}")

        assert (process / "cmdline").read_text().rstrip("\0").split("\0") == ["etcd", *command]
        assert (process / "comm").read_text() == "etcd\n"
        assert b"ETCD_DATA_DIR=" in (process / "environ").read_bytes()


@pytest.mark.parametrize("program", [etcd, etcdutl])
def test_a_big_endian_processor_is_refused(program, monkeypatch, capsys):
    monkeypatch.setattr(sys, "byteorder", "big")

    with pytest.raises(SystemExit, match="1"):
        program()

    assert capsys.readouterr().err.startswith(f"{program.__name__} does not run on big-endian processors")
