"""Odd values of every flag: ours starts where etcd 3.5.33 starts, and refuses the others with the same words.

The real one's answers stand in flag_answers.jsonl, made by tools/flag_answers.py. No process is started here: settings
are read and checked as far as that goes without listening or asking others.
"""

import asyncio
import json
from pathlib import Path
from typing import Any, Final

import pytest

from etcdkit.base.log import close_logger
from etcdkit.cli.etcd.start import EarlyExit, Prepared, prepare
from etcdkit.embed.settings.errors import StartError
from etcdkit.embed.tls import MemberTls
from tools.flag_answers import TABLE, find_reason

pytestmark = pytest.mark.slow

ANSWERS: Final = [json.loads(line) for line in TABLE.read_text().splitlines()]
LONG: Final = "x" * 300

# Told when it listens: see tests/unit/transport/test_listener.py.
LISTENING: Final = "listen tcp: "

# (exit code, part of our text), and why it is not the real one's.
DIFFERENT: Final = {
    "--cors=": (0, ""),  # that is our default
    f"--wal-dir={LONG}": (1, "file name too long"),  # etcd panics
    "--max-snapshots=18446744073709551615": (0, ""),  # etcd panics
    "--log-level=0": (1, "unrecognized level"),  # etcd panics
    f"--log-level={LONG}": (1, "unrecognized level"),
    "--experimental-enable-v2v3=0": (1, "is not supported: "),
    f"--experimental-enable-v2v3={LONG}": (1, "is not supported: "),
    "--cipher-suites=": (
        0,
        "",
    ),  # no list is the default list, as for the other flags; etcd looks for a suite without name
    # The reason in brackets is worded as in 3.5.1.
    "--initial-advertise-peer-urls=http://127.0.0.1:99999": (1, "missing from --initial-advertise-peer-urls"),
    "--initial-advertise-peer-urls=http://127.0.0.1:": (1, "missing from --initial-advertise-peer-urls"),
    "--self-signed-cert-validity=0 --auto-tls": (1, "selfSignedCertValidity is invalid"),
}


def answer_to(given: str) -> tuple[int, str]:
    """Return the exit code of a command line, 0 if it would start, and the reason if that is not in the log."""
    try:
        prepared = prepare(["etcd", *given.split()], {})
    except EarlyExit as ended:
        return ended.code, ""
    try:
        asyncio.run(read_certificates(prepared))
    except (StartError, OSError) as error:
        return 1, str(error)
    finally:
        close_logger(prepared.log)
    return 0, ""


async def read_certificates(prepared: Prepared) -> None:
    MemberTls(prepared.config, prepared.log, asyncio.get_running_loop())


@pytest.mark.parametrize("answer", ANSWERS, ids=lambda answer: answer["given"].replace(LONG, "long"))
def test_odd_values(
    answer: dict[str, Any], tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.chdir(tmp_path)

    code, reason = answer_to(answer["given"])

    captured = capfd.readouterr()
    reason = reason or (find_reason(captured.err + captured.out) if code else "")
    expected = answer["exit"], answer.get("text", "")
    if answer["given"] in DIFFERENT:
        assert (code, reason) != expected
        assert code == DIFFERENT[answer["given"]][0] and DIFFERENT[answer["given"]][1] in reason
    else:
        assert (code, reason) == ((0, "") if expected[1].startswith(LISTENING) else expected)
