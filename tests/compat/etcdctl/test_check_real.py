"""`etcdctl check perf`, the real one and ours, on a real member without space, interrupted at the first failure.

So the verdict does not depend on the machine's speed. What a whole run prints stands in tests/unit/cli/etcdctl/command.
"""

import re
import signal
import subprocess
from collections.abc import Sequence
from pathlib import Path

import pytest

from etcdkit.client.rpc.method import MAINTENANCE_ALARM
from etcdkit.pb import rpc_pb2 as rpc
from tests.support.command_lines.comparing import OURS, Outcome, level, real
from tests.support.harness import EtcdProcess, clean_environment, start_etcd
from tests.support.patience import PATIENCE_SECONDS
from tests.support.patient_client import patient_client
from tests.support.reference import reference_binary

pytestmark = pytest.mark.slow(order=5)


def test_failures_are_counted_alike_and_an_interrupt_ends_the_load(tmp_path: Path) -> None:
    with start_etcd(tmp_path, binary=reference_binary("etcd")) as server, patient_client([server.endpoint]) as client:
        member = client.cluster.member_list().members[0].ID
        alarm = rpc.AlarmRequest(action=rpc.AlarmRequest.ACTIVATE, memberID=member, alarm=rpc.NOSPACE)
        client.call(MAINTENANCE_ALARM, alarm)

        expected, actual = (interrupt_at_failure(command, server) for command in (real(), OURS))

    assert expected == actual
    assert b"FAIL: ERROR(etcdserver: mvcc: database space exceeded) -> N\n" in actual.out


def interrupt_at_failure(command: Sequence[str], server: EtcdProcess) -> Outcome:
    with subprocess.Popen(
        [*command, f"--endpoints={server.endpoint}", "check", "perf"],
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        env=clean_environment(),
    ) as process:
        assert process.stderr is not None
        first = process.stderr.readline()
        process.send_signal(signal.SIGINT)
        out, _ = process.communicate(timeout=PATIENCE_SECONDS)
    # The progress bar: the real one may still be on the line of what follows it.
    out = re.sub(rb"\r +\d+ / 60 [^%]*%( \w+)? *\n?", b"", out)
    out = re.sub(rb"(?<=-> )\d+", b"N", out)
    return Outcome(process.returncode, out, level(first))
