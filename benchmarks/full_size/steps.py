"""The steps of a round, in order. Each one checks that its work was done, and returns its figure."""

import http.client
import json
import os
import time
from base64 import b64encode
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Final

from benchmarks import messages
from benchmarks.full_size.deployment import STEP_SECONDS_MAX, Deployment
from benchmarks.full_size.objects import FULL, PODS, PODS_END, Scale, count_recent, pod_key
from benchmarks.full_size.usage import MIB
from benchmarks.process import BenchError
from benchmarks.scenario import check_equal
from etcdkit.pb import rpc_pb2
from etcdkit.transport.grpc.blocking import BlockingChannel

REST_SECONDS: Final = 2.0
# Long enough for work that a member does only now and then, such as removing old WAL segments.
STEADY_SECONDS: Final = 120.0
# Upstream counts the rest of the range for each page, so its time grows with the square of the keys.
LISTED_PODS_MAX: Final = 1_260_000
GATEWAY_LISTS: Final = 4
GATEWAY_PODS: Final = 20_000  # 120 MB


@dataclass(frozen=True, slots=True)
class Step:
    name: str
    title: str
    run: Callable[[Deployment], float]
    target: float | None
    unit: str = "s"
    # The member is stopped before the step, and gets no updates.
    is_start: bool = False


def restart(deployment: Deployment) -> float:
    return deployment.leader.start(deployment.leader.is_serving)


def restart_cold(deployment: Deployment) -> float:
    for path in deployment.leader.data.rglob("*"):
        if path.is_file():
            with path.open("rb") as file:
                os.fsync(file.fileno())  # the kernel drops only clean pages
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    return restart(deployment)


def rest(deployment: Deployment, seconds: float = REST_SECONDS) -> float:
    time.sleep(seconds)
    return deployment.leader.status().dbSize / MIB


def rest_long(deployment: Deployment) -> float:
    return rest(deployment, STEADY_SECONDS * deployment.pods / FULL.pods)  # --quick has fewer pods


def list_pods(deployment: Deployment, *, page: int = 0, keys_only: bool = False) -> float:
    """List the pods at one revision, as the API server does. The time to decode a page does not count."""
    # One response cannot have the values of the largest store.
    pods = min(deployment.pods, LISTED_PODS_MAX if page or keys_only else FULL.pods)
    request = rpc_pb2.RangeRequest(key=PODS, range_end=pod_key(pods), limit=page, keys_only=keys_only)
    seconds, found = 0.0, 0
    with BlockingChannel(deployment.leader.address) as channel:
        while True:
            begin = time.monotonic()
            answer = channel.unary(messages.RANGE_PATH, request.SerializeToString(), STEP_SECONDS_MAX)
            seconds += time.monotonic() - begin
            response = rpc_pb2.RangeResponse.FromString(answer)
            found += len(response.kvs)
            if not response.more:
                break
            request.key = response.kvs[-1].key + b"\0"
            request.revision = request.revision or response.header.revision
    check_equal("listed pods", expected=pods, found=found)
    return seconds


def list_as_json(deployment: Deployment) -> float:
    pods = min(deployment.pods, GATEWAY_PODS)
    body = json.dumps({"key": b64encode(PODS).decode(), "range_end": b64encode(pod_key(pods)).decode()})

    def read_list(port: int) -> None:
        with closing(http.client.HTTPConnection("127.0.0.1", port, timeout=STEP_SECONDS_MAX)) as connection:
            connection.request("POST", "/v3/kv/range", body)
            response = connection.getresponse()
            check_equal("status of a JSON list", expected=200, found=response.status)
            size = sum(len(part) for part in iter(partial(response.read, MIB), b""))
        _check_size("a JSON list", size, pods, deployment.scale)

    begin = time.monotonic()
    with ThreadPoolExecutor(GATEWAY_LISTS) as pool:
        list(pool.map(read_list, [deployment.leader.port] * GATEWAY_LISTS))
    return time.monotonic() - begin


def watch_past(deployment: Deployment) -> float:
    create = rpc_pb2.WatchCreateRequest(
        key=PODS, range_end=PODS_END, prev_kv=True, start_revision=deployment.past_revision + 1
    )
    missing = count_recent(deployment.pods)
    begin = time.monotonic()
    with BlockingChannel(deployment.leader.address) as channel:
        stream = channel.stream(messages.WATCH_PATH)
        stream.write(rpc_pb2.WatchRequest(create_request=create).SerializeToString())
        while missing > 0:
            message = stream.read(STEP_SECONDS_MAX)
            if message is None or (response := rpc_pb2.WatchResponse.FromString(message)).canceled:
                raise BenchError(f"the watch ended {missing} events too early")
            missing -= len(response.events)
    return time.monotonic() - begin


def read_snapshot(deployment: Deployment) -> float:
    begin = time.monotonic()
    with BlockingChannel(deployment.leader.address) as channel:
        stream = channel.stream(b"/etcdserverpb.Maintenance/Snapshot")
        stream.write(b"")
        stream.finish_writing()
        size = 0
        while (part := stream.read(STEP_SECONDS_MAX)) is not None:
            size += len(part)
    _check_size("the snapshot", size, deployment.pods, deployment.scale)
    return time.monotonic() - begin


def time_call(deployment: Deployment, path: bytes, message: bytes = b"") -> float:
    begin = time.monotonic()
    deployment.leader.call(path, message)
    return time.monotonic() - begin


def compact(deployment: Deployment) -> float:
    request = rpc_pb2.CompactionRequest(revision=deployment.leader.status().header.revision, physical=True)
    return time_call(deployment, b"/etcdserverpb.KV/Compact", request.SerializeToString())


def join(deployment: Deployment) -> float:
    request = rpc_pb2.MemberAddRequest(peerURLs=[deployment.learner.peer_url], isLearner=True)
    deployment.leader.call(b"/etcdserverpb.Cluster/MemberAdd", request.SerializeToString())
    return deployment.learner.start(deployment.is_learner_current)


def corrupt(store: Path) -> None:
    """Overwrite some pages all over a store."""
    size = store.stat().st_size
    with store.open("r+b") as file:
        for eighth in range(1, 8):
            file.seek(size * eighth // 8)
            file.write(b"\xa5" * 16384)


def repair(deployment: Deployment) -> float:
    """Corrupt the stopped learner's store, and start it."""
    corrupt(deployment.learner.data / "member/snap/db")
    seconds = deployment.learner.start(deployment.is_learner_current)
    if b"self-repair: installed a peer's snapshot" not in deployment.learner.log_path.read_bytes():
        raise BenchError("the member started without a peer's snapshot")
    return seconds


def _check_size(what: str, size: int, pods: int, scale: Scale) -> None:
    if size < pods * min(scale.pod_bytes):
        raise BenchError(f"{what} has only {size} bytes for {pods} pods")


REST: Final = Step("rest", "updates only: size of the database", rest, None, unit="MiB")
STEADY_UPDATES: Final = Step("updates", "two minutes of updates: size of the database", rest_long, None, unit="MiB")
PROCEDURE: Final = (
    Step("compact", "compaction", compact, 0.8),
    Step("defrag", "defragmentation", partial(time_call, path=b"/etcdserverpb.Maintenance/Defragment"), 1.3),
)
PACKED: Final = Step("packed", "size after the procedure", rest, None, unit="MiB")
JOIN: Final = Step("join", "a new member catches up", join, 1.0)
REPAIR: Final = Step("repair", "a member repairs its corrupt store", repair, None)
UNPAGED: Final = (
    Step("gateway", "four JSON lists at a time", list_as_json, None),
    Step("list-all", "list without pages", list_pods, 0.6),
)
RESTART_COLD: Final = Step("restart-cold", "restart with a cold page cache", restart_cold, 1.0, is_start=True)
LARGE_PAGES: Final = Step("list-10000", "list in pages of 10,000", partial(list_pods, page=10_000), 0.4)
SNAPSHOT: Final = Step("snapshot", "snapshot", read_snapshot, 1.0)
# A process keeps freed memory for a while, so the largest responses come last.
STEPS: Final = (
    Step("restart-warm", "restart", restart, 1.0, is_start=True),
    RESTART_COLD,
    REST,
    Step("keys", "keys-only list", partial(list_pods, keys_only=True), 0.8),
    Step("list-500", "list in pages of 500", partial(list_pods, page=500), 0.3),
    LARGE_PAGES,
    Step("watch", "watch from the past", watch_past, 1.0),
    Step("hash", "hash", partial(time_call, path=messages.HASH_KV_PATH), 1.0),
    SNAPSHOT,
    *PROCEDURE,
    PACKED,
    JOIN,
    REPAIR,
    *UNPAGED,
)
LARGEST_STEPS: Final = (RESTART_COLD, REST, LARGE_PAGES, SNAPSHOT, *PROCEDURE, JOIN, REPAIR)
