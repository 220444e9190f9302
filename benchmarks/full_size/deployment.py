"""The member that has the store, and a learner that joins it. Both keep their ports and files across restarts."""

import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from typing import Final

from benchmarks import messages
from benchmarks.full_size.objects import PODS, PODS_END, Scale
from benchmarks.member import Contender, member_command
from benchmarks.process import BenchError, end_process, start_process, wait_until_ready
from etcdkit.pb import rpc_pb2
from etcdkit.throwaway.ports import free_port
from etcdkit.transport.grpc.blocking import BlockingChannel

# No step takes longer, not even at 16 GB.
STEP_SECONDS_MAX: Final = 3600.0
POLL_SECONDS: Final = 0.02
# A purge that has removed no file for so long is over.
PURGE_QUIET_SECONDS: Final = 3.0
# The largest store, and the updates of a whole round.
QUOTA_BYTES: Final = 32 << 30


class Node:
    """One member, running or stopped."""

    def __init__(self, contender: Contender, folder: Path, peer_ports: dict[str, int]) -> None:
        folder.mkdir()
        self.data = folder / "data"
        self.port = free_port()
        self.address = f"127.0.0.1:{self.port}"
        self.peer_url = f"http://127.0.0.1:{peer_ports[folder.name]}"
        self.process: subprocess.Popen[bytes] | None = None
        self.log_path = folder / "log"
        self._command = member_command(contender, folder, name=folder.name, port=self.port, peer_ports=peer_ports)
        self._command.append(f"--quota-backend-bytes={QUOTA_BYTES}")
        if len(peer_ports) > 1:
            self._command.append("--initial-cluster-state=existing")
        if contender is Contender.OURS:
            self._command.insert(1, "--behave-as=3.7")  # --our-flags come later, and can override it

    def start(self, is_ready: Callable[[], object]) -> float:
        """Start the member; return the seconds until `is_ready` returns a true value instead of raising EtcdError."""
        begin = time.monotonic()
        with self.log_path.open("ab") as log:
            self.process = start_process(self._command, log=log)
        wait_until_ready(
            self.process, is_ready, self.log_path, seconds_max=STEP_SECONDS_MAX, pause_seconds=POLL_SECONDS
        )
        return time.monotonic() - begin

    def stop(self) -> None:
        process, self.process = self.process, None
        if process is not None:
            end_process(process)

    def wait_for_purge(self) -> None:
        """A start removes old WAL files while it serves. After a bulk load, that is a gigabyte."""
        before = None
        while (names := set(self.data.glob("member/wal/*"))) != before:
            before = names
            time.sleep(PURGE_QUIET_SECONDS)

    def call(self, path: bytes, message: bytes = b"") -> bytes:
        with BlockingChannel(self.address) as channel:
            return channel.unary(path, message, STEP_SECONDS_MAX)

    def status(self) -> rpc_pb2.StatusResponse:
        return rpc_pb2.StatusResponse.FromString(self.call(messages.STATUS_PATH))

    def is_serving(self) -> bool:
        """Return whether the member has a leader, and has answered a put."""
        return bool(self.status().leader and self.call(messages.PUT_PATH, messages.put()))


class Deployment:
    """What the steps work on."""

    def __init__(self, contender: Contender, folder: Path, scale: Scale) -> None:
        peer_ports = {"leader": free_port()}
        self.leader = Node(contender, folder / "leader", peer_ports)
        self.learner = Node(contender, folder / "learner", peer_ports | {"learner": free_port()})
        self.scale = scale
        self.pods = scale.pods
        self.past_revision = 0  # the last one before the loader's recent writes

    def is_learner_current(self) -> bool:
        revision = self.leader.status().header.revision
        time.sleep(5 * POLL_SECONDS)  # under load, a follower is always a little behind
        return self.learner.status().header.revision >= revision

    def check_learner(self) -> None:
        """Compare the number of pods, and the first ones. A learner refuses HashKV."""
        revision = self.learner.status().header.revision
        request = rpc_pb2.RangeRequest(key=PODS, range_end=PODS_END, limit=500, revision=revision, serializable=True)
        expected, found = (
            rpc_pb2.RangeResponse.FromString(node.call(messages.RANGE_PATH, request.SerializeToString()))
            for node in (self.leader, self.learner)
        )
        if found.count != self.pods or found.kvs != expected.kvs:
            raise BenchError("the new member has other pods than the leader")

    def close(self) -> None:
        for node in (self.learner, self.leader):
            if node.process is not None:
                node.process.kill()
            node.stop()
