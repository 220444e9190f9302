"""The gRPC proxy, the TCP gateway and the v2 proxy. Only the proxy's CPU time counts; the member is ours."""

import json
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from functools import partial
from typing import Final

from benchmarks.member import wait_until_healthy
from benchmarks.process import cpu_seconds_of, end_process, start_process
from benchmarks.sweep.calls import WAIT_SECONDS_MAX, Http
from benchmarks.sweep.row import UPSTREAM_V2, Case, Row
from benchmarks.sweep.rows import leases, reads, secured, v2, watches, writes
from benchmarks.sweep.servers import Server, filled, find_program, of_ours, writable
from etcdkit.throwaway.ports import free_port

# Returns the arguments of a proxy with this address, in front of this member.
Arguments = Callable[[str, str], list[str]]


def _grpc_proxy(address: str, member: str) -> list[str]:
    addresses = [f"--listen-addr={address}", f"--advertise-client-url={address}", f"--endpoints={member}"]
    return ["grpc-proxy", "start", *addresses]


def _tcp_gateway(address: str, member: str) -> list[str]:
    return ["gateway", "start", f"--listen-addr={address}", f"--endpoints={member}"]


def _v2_proxy(address: str, member: str) -> list[str]:
    with closing(Http(member)) as http:
        (peer_url,) = json.loads(http.ask("GET", "/v2/members"))["members"][0]["peerURLs"]
    return ["--proxy=on", f"--listen-client-urls=http://{address}", f"--initial-cluster=bench={peer_url}"]


def proxy(case: Case, arguments: Arguments, member: Callable[[Case], Server]) -> Server:
    behind = member(of_ours(case)).address
    found = case.lab.share((arguments, case.side, behind), lambda: _new_proxy(case, arguments, behind))
    case.lab.has_written = False  # a member's commit costs a proxy nothing
    return found


@contextmanager
def _new_proxy(case: Case, arguments: Arguments, member: str) -> Iterator[Server]:
    port, folder = free_port(), case.lab.new_folder()
    address = f"127.0.0.1:{port}"
    with (folder / "log").open("wb") as log:
        process = start_process([str(find_program(case, "etcd")), *arguments(address, member)], log=log, folder=folder)
    try:
        wait_until_healthy(process, port, folder / "log", seconds_max=WAIT_SECONDS_MAX)
        yield Server(address, partial(cpu_seconds_of, process.pid))
    finally:
        end_process(process)


grpc_reading, grpc_writing = (partial(proxy, arguments=_grpc_proxy, member=one) for one in (filled, writable))
tcp_reading = partial(proxy, arguments=_tcp_gateway, member=filled)
v2_reading, v2_writing = (partial(proxy, arguments=_v2_proxy, member=one) for one in (v2.filled, v2.writable))

ROWS: Final = (
    Row("proxy-grpc-get", reads.KEYS, "keys", grpc_reading, reads.get),
    Row("proxy-grpc-get-cached", reads.KEYS, "keys", grpc_reading, partial(reads.get, serializable=True, keys=10)),
    Row("proxy-grpc-range", reads.KEYS, "keys", grpc_reading, reads.whole),
    Row("proxy-grpc-watch-catch-up", reads.KEYS, "events", grpc_reading, watches.catch_up),
    Row("proxy-grpc-put", 30, "puts", grpc_writing, writes.puts),
    Row("proxy-grpc-put-concurrent", 200, "puts", grpc_writing, partial(writes.puts, at_once=50)),
    Row("proxy-grpc-txn-puts", 1_000, "keys", grpc_writing, writes.txn_puts),
    Row("proxy-grpc-watch-fan-out", 50, "watchers", grpc_writing, watches.fan_out),
    # Upstream's proxy holds a renewal back for up to half a second.
    Row("proxy-grpc-keep-alive", 50, "leases", grpc_writing, partial(leases.keep_alive, at_once=True)),
    Row("proxy-tcp-get", reads.KEYS, "keys", tcp_reading, reads.get),
    Row("proxy-tcp-range", reads.KEYS, "keys", tcp_reading, reads.whole),
    Row("proxy-tcp-connect", 20, "connections", tcp_reading, secured.connect),
    Row("proxy-v2-get", v2.KEYS, "keys", v2_reading, v2.get, peers=UPSTREAM_V2),
    Row("proxy-v2-list", v2.KEYS, "keys", v2_reading, v2.whole, peers=UPSTREAM_V2),
    Row("proxy-v2-set", 30, "keys", v2_writing, v2.set_keys, peers=UPSTREAM_V2),
)
