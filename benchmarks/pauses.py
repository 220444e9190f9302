"""Scenario for pauses of the event loop: the longest serializable read while a member with a large store works.

    load -> the probes start -> load again, many puts, a lease, maintenance, a new member, a deletion

Such a read waits neither for the disk nor for earlier entries, so only the loop can delay it. Another probe puts all
the time. The clients share the cores with the member: their waits for a core count, too.
"""

import itertools
import time
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from benchmarks import messages
from benchmarks.access import Access
from benchmarks.clients.probe import call
from benchmarks.clients.protocol import ProbeJob, ready_client
from benchmarks.h2load import run_h2load
from benchmarks.large import TIMEOUT_SECONDS, Stretches, Work, maintenance, read_calls
from benchmarks.member import Contender, Member, member_command, running_member, wait_until_healthy
from benchmarks.process import end_process, start_process
from benchmarks.scenario import Row, Sample, Workbench, check_equal
from benchmarks.stores import PUTS_PER_TXN, load_keys
from etcdkit import Client
from etcdkit.base.errors import Timeout
from etcdkit.pb import rpc_pb2
from etcdkit.throwaway.ports import free_port
from etcdkit.transport.grpc.blocking import BlockingChannel

# Five million keys with two revisions each need more than the default of 2 GiB.
ROOMY: Final = Access(flags=(f"--quota-backend-bytes={8 << 30}",))
# Enough for two `.snap` files, and for the cut of a segment of the log.
PUTS: Final = 250_000
LEASE_KEYS: Final = 100_000
LEASE_PREFIX: Final = b"leased/"
LEASE_SECONDS: Final = 2
# After their answers, a defragmentation removes the old store, and a deletion is committed.
REMOVAL_SECONDS: Final = 3.0

TITLES: Final = {
    "load": "all keys are written again",
    "puts": "100 clients put (.snap, cut of the log)",
    "lease": "a watched lease of 100,000 keys expires",
    "list": "keys are listed",
    "snapshot": "a snapshot is sent",
    "hash": "the store is hashed",
    "compact": "it is compacted",
    "defrag": "it is defragmented",
    "join": "it is exported to a new member",
    "delete": "one request deletes all keys",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class LoopPauses:
    """See the top of the file."""

    millions: int  # of keys
    target_ms: float
    rounds_max: None = None

    @property
    def rows(self) -> tuple[Row, ...]:
        return tuple(
            Row(
                name=f"pauses-{self.millions}m-{name}",
                title=f"{self.millions} M keys, longest read while {title}",
                unit="ms",
                target=self.target_ms,
                lower_is_better=True,
                target_is_ours=True,
            )
            for name, title in TITLES.items()
        )

    def measure(self, bench: Workbench, contender: Contender) -> dict[str, Sample]:
        keys, stretches = bench.count(self.millions * 1_000_000), Stretches()
        with (
            bench.fresh_folder() as folder,
            running_member(contender, folder, ROOMY) as member,
            Client(member.address, timeout=TIMEOUT_SECONDS) as client,
        ):
            load_keys(member, keys)
            reads = ProbeJob(address=member.address, keys=keys, file=str(folder / "reads"), is_reading=True)
            puts = ProbeJob(address=member.address, keys=keys, file=str(folder / "puts"))
            with ready_client("probe", reads) as reader, ready_client("probe", puts) as putter:
                reader.begin()
                putter.begin()
                stretches.run(_make_work(bench, folder, member, client, keys))
                reader.end()
                putter.end()
            calls = read_calls(Path(reads.file))
        return {
            row.name: Sample(value=max(ms for _, ms in stretches.calls_within(name, calls)))
            for name, row in zip(TITLES, self.rows, strict=True)
        }


def _make_work(bench: Workbench, folder: Path, member: Member, client: Client, keys: int) -> Work:
    usual = maintenance(bench, member, client)
    body = bench.body_file(messages.put())
    work = usual | {
        "load": lambda: load_keys(member, keys),
        "puts": lambda: run_h2load(
            member.address, messages.PUT_PATH, body, connections=100, streams=1, requests=bench.count(PUTS)
        ),
        "lease": lambda: _expire_lease(client, bench.count(LEASE_KEYS)),
        "defrag": lambda: _defragment(client, member),
        "join": lambda: _join(folder, client),
        "delete": lambda: _delete_all(client, member),
    }
    return {name: work[name] for name in TITLES}


def _defragment(client: Client, member: Member) -> None:
    client.maintenance.defragment(member.address)
    time.sleep(REMOVAL_SECONDS)


def _delete_all(client: Client, member: Member) -> None:
    """Delete all keys, and wait until their tombstones are on disk."""
    with suppress(Timeout):  # five million keys take longer than a member lets a request wait
        client.rpc.kv.delete(b"\0", from_key=True)
    with BlockingChannel(member.address) as channel:
        call(channel, messages.PUT_PATH, messages.put())
    time.sleep(REMOVAL_SECONDS)


def _expire_lease(client: Client, keys: int) -> None:
    """Attach keys to a lease, and wait until a watcher has seen all of them expire."""
    lease = client.rpc.lease.grant(LEASE_SECONDS).ID
    revision = 0
    for first in range(0, keys, PUTS_PER_TXN):
        puts = [
            rpc_pb2.PutRequest(key=b"%s%d" % (LEASE_PREFIX, number), value=messages.VALUE, lease=lease)
            for number in range(first, first + PUTS_PER_TXN)
        ]
        revision = client.rpc.kv.txn(success=puts).header.revision
        client.rpc.lease.keep_alive_once(lease)
    with client.watch(prefix=LEASE_PREFIX, since=revision + 1) as events:
        check_equal("expired keys", expected=keys, found=sum(each.is_delete for each in itertools.islice(events, keys)))


def _join(folder: Path, client: Client) -> None:
    """Add a learner, and run it until it has the store."""
    (first,) = client.cluster.members()
    port, peer_port = free_port(), free_port()
    client.cluster.add(f"http://127.0.0.1:{peer_port}", learner=True)
    peer_ports = {first.name: int(first.peer_urls[0].rpartition(":")[2]), "learner": peer_port}
    own = folder / "learner"
    own.mkdir()
    command = member_command(Contender.OURS, own, name="learner", port=port, peer_ports=peer_ports, access=ROOMY)
    with (own / "log").open("wb") as log:
        process = start_process([*command, "--initial-cluster-state=existing"], log=log)
        try:
            wait_until_healthy(process, port, own / "log", seconds_max=TIMEOUT_SECONDS)
        finally:
            end_process(process)
