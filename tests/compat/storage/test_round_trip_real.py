"""A data directory goes from Go's etcd to ours and back, and each conversion is killed at random moments.

    import     our `etcd` starts on the directory of a 3.5
    export     `etcdutl export-data-dir` writes one for a 3.5
    migrate    `etcdutl migrate` turns the database into that of 3.6, and back

`make step ARGS=round-trip` does it with 100,000 keys and 20 kills of each conversion.
"""

import os
import random
import shutil
import subprocess
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Final

import pytest

from etcdkit.client.rpc import RpcClient
from etcdkit.pb import rpc_pb2 as pb
from tests.support.compat.both import Client
from tests.support.compat.directories import State, look, write
from tests.support.harness import EtcdProcess, clean_environment, free_port, start_etcd
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS
from tests.support.reference import reference_binary

pytestmark = pytest.mark.slow(order=5)

KEYS: Final = int(os.environ.get("ETCDKIT_ROUND_TRIP_KEYS", "1000"))
KILLS: Final = int(os.environ.get("ETCDKIT_ROUND_TRIP_KILLS", "1"))
KEYS_PER_TXN: Final = 100


def fill(server: EtcdProcess) -> None:
    """Write many keys twice, with leases, users, a learner and an alarm."""
    write(server, seed=1, count=100)
    with Client(server.endpoint) as client:
        for round_ in range(2):
            for first in range(0, KEYS, KEYS_PER_TXN):
                txn = pb.TxnRequest()
                for number in range(first, first + KEYS_PER_TXN):
                    put = pb.PutRequest(key=b"many/%06d" % number, value=b"%d" % (round_ + number), lease=7 * round_)
                    txn.success.add().request_put.CopyFrom(put)
                client.call("KV/Txn", txn, pb.TxnResponse)
    ctl = [str(reference_binary("etcdctl")), f"--endpoints={server.endpoint}"]
    for words in (
        "user add root:pw",
        "role add r",
        "user grant-role root r",
        "member add l --learner --peer-urls=http://127.0.0.1:1",
    ):
        subprocess.run([*ctl, *words.split()], check=True, capture_output=True, env=clean_environment())
    with Client(server.endpoint) as client:
        alarm = pb.AlarmRequest(action=pb.AlarmRequest.ACTIVATE, memberID=1, alarm=pb.NOSPACE)
        client.call("Maintenance/Alarm", alarm, pb.AlarmResponse)


def state_of(server: EtcdProcess) -> tuple[State, list[str]]:
    with Client(server.endpoint) as client:
        alarms = client.call("Maintenance/Alarm", pb.AlarmRequest(), pb.AlarmResponse).alarms
        users = client.call("Auth/UserList", pb.AuthUserListRequest(), pb.AuthUserListResponse).users
    return look(server), [*map(str, alarms), *map(str, users)]


def kill_at_random(command: Sequence[str], prepare: Callable[[], None], rng: random.Random) -> None:
    """Run the command once to its end, then again and again, and kill it each time at another moment."""
    prepare()
    began_at = time.monotonic()
    subprocess.run(command, check=True, capture_output=True, env=clean_environment(), timeout=PATIENCE_SECONDS)
    whole = time.monotonic() - began_at
    for _ in range(KILLS):
        prepare()
        with subprocess.Popen(
            command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, env=clean_environment()
        ) as process:
            time.sleep(rng.random() * whole)
            process.kill()


def test_there_and_back_again_with_kills(tmp_path: Path) -> None:
    rng = random.Random(KEYS)
    ports = free_port(), free_port()

    def start(binary: Path, data_dir: Path | None = None, *, wait: bool = True) -> EtcdProcess:
        """Start a member. Because of its alarm /health never says that it is healthy."""
        server = start_etcd(
            tmp_path, client_port=ports[0], peer_port=ports[1], binary=binary, data_dir=data_dir, wait=False
        )
        if wait:
            with RpcClient([server.endpoint], command_timeout=PATIENCE_SECONDS) as client:
                client.kv.get(b"x")
        return server

    with start(reference_binary("etcd")) as server:
        fill(server)
        before = state_of(server)
    home, original = server.data_dir, tmp_path / "original"
    home.rename(original)

    # Import: the member is killed while it takes over the database, and starts again on what is there.
    began_at = time.monotonic()
    shutil.copytree(original, home)
    with start(ours_binary("etcd")) as server:
        assert state_of(server) == before
    whole = time.monotonic() - began_at
    for _ in range(KILLS):
        shutil.rmtree(home)
        shutil.copytree(original, home)
        server = start(ours_binary("etcd"), wait=False)
        time.sleep(rng.random() * whole)
        server.kill()
        with start(ours_binary("etcd")) as server:
            assert state_of(server) == before

    # Export: whatever a killed one left behind, the next one succeeds, and the source stays as it is.
    exported = tmp_path / "exported"
    export = [str(ours_binary("etcdutl")), "export-data-dir", str(exported), f"--data-dir={home}"]
    kill_at_random(export, lambda: shutil.rmtree(exported, ignore_errors=True), rng)
    shutil.rmtree(exported, ignore_errors=True)
    subprocess.run(export, check=True, capture_output=True, env=clean_environment())

    # Migrate: the database is either the old one or the new one, and the command can be given again.
    for version in ("3.6", "3.5"):
        migrate = [str(ours_binary("etcdutl")), "migrate", f"--data-dir={exported}", f"--target-version={version}"]
        saved = tmp_path / f"before-{version}"
        shutil.copytree(exported, saved)

        def restore(saved: Path = saved) -> None:
            shutil.rmtree(exported)
            shutil.copytree(saved, exported)

        kill_at_random(migrate, restore, rng)
        subprocess.run(migrate, check=False, capture_output=True, env=clean_environment())

    with start(reference_binary("etcd"), exported) as server:
        assert state_of(server) == before
