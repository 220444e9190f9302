"""The pods and events of a Kubernetes cluster, and the loader that writes them. All comes from fixed seeds."""

import random
import time
from collections import deque
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from benchmarks import messages
from benchmarks.clients.protocol import PodJob
from benchmarks.process import BenchError
from benchmarks.values import draw_value
from etcdkit.pb import rpc_pb2
from etcdkit.transport.grpc.blocking import BlockingCall, BlockingChannel
from etcdkit.transport.grpc.client_call import failure

PODS: Final = b"/registry/pods/"
PODS_END: Final = b"/registry/pods0"
# The smallest and the largest.
POD_BYTES: Final = (3_000, 9_000)
EVENT_BYTES: Final = 600
# Besides its value: the key, revisions and a checksum.
RECORD_BYTES: Final = 120
PAGE_FILL: Final = 0.75
PROGRESS_SECONDS: Final = 20.0
PODS_PER_NAMESPACE: Final = 100
PUTS_PER_TXN: Final = 20
CALLS_IN_FLIGHT: Final = 64
CALL_SECONDS_MAX: Final = 120.0
# More entries than lie between two snapshots. After them, neither the log in memory nor a restart has the loader's
# large transactions, and a new member needs a snapshot.
SINGLE_WRITES: Final = 11_000


@dataclass(frozen=True, slots=True, kw_only=True)
class Scale:
    """The size of a cluster. A third of the pods are written twice."""

    name: str
    pods: int
    updates_per_second: int
    pod_bytes: tuple[int, int] = POD_BYTES
    events_per_pod: int = 2

    @property
    def store_bytes(self) -> int:
        """About the size of the store after the load."""
        pod_record_bytes = sum(self.pod_bytes) // 2 + RECORD_BYTES
        value_bytes = pod_record_bytes * 4 / 3 + self.events_per_pod * (EVENT_BYTES + RECORD_BYTES)
        return int(self.pods * value_bytes / PAGE_FILL)

    def updates_at(self, address: str) -> PodJob:
        return PodJob(address=address, pods=self.pods, pod_bytes=self.pod_bytes, per_second=self.updates_per_second)


FULL: Final = Scale(name="full", pods=150_000, updates_per_second=300)
SCALES: Final = (
    Scale(name="small", pods=1_500, updates_per_second=30),
    Scale(name="medium", pods=15_000, updates_per_second=100),
    FULL,
    Scale(name="8gb", pods=630_000, updates_per_second=300),
)
# The full size under another name, for a long run with updates alone.
STEADY: Final = Scale(name="steady", pods=FULL.pods, updates_per_second=FULL.updates_per_second)
# These run only the main steps, for one round.
LARGEST_SCALES: Final = (
    Scale(name="16gb", pods=1_260_000, updates_per_second=300),
    Scale(name="10m", pods=10_000_000, updates_per_second=300, pod_bytes=(50, 150), events_per_pod=0),
)


def pod_key(number: int) -> bytes:
    return PODS + b"namespace-%06d/deployment-7d9f8b-%08d" % (number // PODS_PER_NAMESPACE, number)


def event_key(number: int) -> bytes:
    return b"/registry/events/%s.%016x" % (pod_key(number // 2).removeprefix(PODS), number)


def make_value(key: bytes, rng: random.Random, pod_bytes: Sequence[int]) -> bytes:
    return draw_value(rng, rng.randint(*pod_bytes) if key.startswith(PODS) else EVENT_BYTES)


def count_recent(pods: int) -> int:
    """Return how many pods are written last, each in a revision of its own. A watch from the past reads them."""
    return min(pods, FULL.pods) // 15


def load(channel: BlockingChannel, scale: Scale) -> int:
    """Fill an empty store in random order. Return the last revision before the recent writes."""
    rng, pods = random.Random(2), scale.pods
    keys = [pod_key(number) for number in range(pods)]
    again = rng.sample(keys, pods // 3)
    recent = again[: count_recent(pods)]
    keys += again[len(recent) :]
    keys += [event_key(number) for number in range(scale.events_per_pod * pods)]
    rng.shuffle(keys)
    heartbeats = [b"/registry/leases/kube-node-lease/node"] * (SINGLE_WRITES - len(recent))
    revision = 1 + send_transactions(channel, _transactions(keys, PUTS_PER_TXN, rng, scale))
    revision += send_transactions(channel, _transactions(heartbeats, 1, rng, scale))
    send_transactions(channel, _transactions(recent, 1, rng, scale))
    return revision


def _transactions(keys: list[bytes], puts: int, rng: random.Random, scale: Scale) -> Iterator[bytes]:
    told_at = time.monotonic()
    for at in range(0, len(keys), puts):
        if time.monotonic() > told_at + PROGRESS_SECONDS:
            told_at = time.monotonic()
            print(f"    written: {at:,} of {len(keys):,} values", flush=True)
        request = rpc_pb2.TxnRequest()
        for key in dict.fromkeys(keys[at : at + puts]):  # a transaction may put a key only once
            put = request.success.add().request_put
            put.key = key
            put.value = make_value(key, rng, scale.pod_bytes)
        yield request.SerializeToString()


def send_transactions(channel: BlockingChannel, transactions: Iterable[bytes], in_flight: int = CALLS_IN_FLIGHT) -> int:
    """Return how many transactions were sent. All have succeeded."""
    calls: deque[BlockingCall] = deque()
    count = 0
    for message in transactions:
        calls.append(channel.begin(messages.TXN_PATH, message, time.monotonic() + CALL_SECONDS_MAX, ()))
        count += 1
        if len(calls) == in_flight:
            _wait_success(calls.popleft())
    for call in calls:
        _wait_success(call)
    return count


def _wait_success(call: BlockingCall) -> None:
    call.wait()
    if error := failure(call.stream):
        raise BenchError(f"loading the store: {error}")
