"""Three members. The requests go to a follower, and the CPU time is that of all."""

from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from typing import Final

from benchmarks.cluster import running_cluster
from benchmarks.member import Build
from benchmarks.sweep.row import Action, Case, Cost, Row
from benchmarks.sweep.rows import leases, reads, writes
from benchmarks.sweep.servers import Server, find_program


def follower(case: Case) -> Server:
    case.lab.has_written = True
    return case.lab.share(("cluster", case.side, case.is_large), lambda: _new_cluster(case))


@contextmanager
def _new_cluster(case: Case) -> Iterator[Server]:
    with running_cluster(Build(find_program(case, "etcd")), case.lab.new_folder()) as cluster:
        address = next(member.address for member in cluster.members if member is not cluster.leader)
        yield Server(address, cluster.cpu_seconds)


def get(server: Server, case: Case) -> Action:
    server.grpc(case).fill(case.stored, case.shape.txn_puts)
    return reads.get(server, case)


ROWS: Final = (
    Row("cluster-get", 100, "keys", follower, get),
    Row("cluster-keep-alive", 20, "leases", follower, leases.keep_alive),
    Row("cluster-put", 20, "puts", follower, writes.puts, Cost.WRITES),
    Row("cluster-put-concurrent", 200, "puts", follower, partial(writes.puts, at_once=50), Cost.WRITES),
)
