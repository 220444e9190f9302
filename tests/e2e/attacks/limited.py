"""One client floods a member with limits for clients; the p99 of another one must stay within twice its quiet value.

    python -m tests.e2e.attacks.limited              about 45 s; `--no-limits` shows what the limits prevent

The flooder asks again as soon as it has an answer. This measures time, so nothing else should run meanwhile.
"""

import argparse
import asyncio
import multiprocessing
import sys
import tempfile
import time
from contextlib import suppress
from pathlib import Path

import uvloop

from etcdkit.base.errors import EtcdError
from etcdkit.pb import rpc_pb2
from etcdkit.transport.grpc.blocking import BlockingChannel
from etcdkit.transport.grpc.channel import Channel
from tests.e2e.attacks.honest import PUT, HonestClient
from tests.support.harness import free_port, start_etcd
from tests.support.ours import ours_binary

P99_RATIO_MAX = 2.0
# The honest client makes 200 requests a second.
LIMITS = ["--client-limit-requests=300", "--client-limit-bytes=2000000"]
RANGE = b"/etcdserverpb.KV/Range"
SMALL_PUT = rpc_pb2.PutRequest(key=b"flood", value=bytes(256)).SerializeToString()
LARGE_RANGE = rpc_pb2.RangeRequest(key=b"large", serializable=True).SerializeToString()
# Path, request, connections, calls at once on each.
FLOODS = {
    "puts, 10x10": (PUT, SMALL_PUT, 10, 10),
    "puts, 10x100": (PUT, SMALL_PUT, 10, 100),
    "ranges of 100 KB, 10x10": (RANGE, LARGE_RANGE, 10, 10),
}
# The flooder may use a second's worth at once; the measuring begins after that.
START_SECONDS = 1.0


class OtherAddress(uvloop.Loop):
    async def create_connection(self, *arguments, **options):
        return await super().create_connection(*arguments, **options, local_addr=("127.0.0.2", 0))


def flood(endpoint, name, seconds):
    path, request, connections, calls = FLOODS[name]
    end = time.monotonic() + seconds

    async def ask(channel):
        while time.monotonic() < end:
            with suppress(EtcdError):
                await channel.unary(path, request, 10.0)

    async def ask_all():
        channels = [Channel(endpoint) for _ in range(connections)]
        await asyncio.gather(*(ask(channel) for channel in channels for _ in range(calls)))
        for channel in channels:
            channel.close()

    with asyncio.Runner(loop_factory=OtherAddress) as runner:
        runner.run(ask_all())


def measure(port, name, seconds):
    """Print the row of one flood; return whether the honest client was served as well as it must be."""
    client = HonestClient(port)
    quiet = client.work(seconds)
    flooder = multiprocessing.Process(target=flood, args=(f"127.0.0.1:{port}", name, START_SECONDS + seconds))
    flooder.start()
    client.work(START_SECONDS)
    during = client.work(seconds)
    flooder.join()
    client.close()
    ratio = during.p99_ms() / quiet.p99_ms()
    is_kept = ratio <= P99_RATIO_MAX and not during.failures and not flooder.exitcode
    verdict = "kept" if is_kept else " ".join(["MISSED", *during.failures[:1]])
    print(f"| {name} | {quiet.p99_ms():.1f} ms | {during.p99_ms():.1f} ms | {ratio:.1f} | {verdict} |", flush=True)
    return is_kept


def main():
    parser = argparse.ArgumentParser(prog="python -m tests.e2e.attacks.limited", description=__doc__.splitlines()[0])
    parser.add_argument("--seconds", type=float, default=6.0, help="of each quiet time, and of each flood")
    parser.add_argument("--no-limits", action="store_true")
    options, port = parser.parse_args(), free_port()
    flags = [] if options.no_limits else LIMITS
    with (
        tempfile.TemporaryDirectory() as folder,
        start_etcd(Path(folder), binary=ours_binary("etcd"), client_port=port, flags=flags) as member,
    ):
        with BlockingChannel(member.endpoint) as channel:
            channel.unary(PUT, rpc_pb2.PutRequest(key=b"large", value=bytes(100_000)).SerializeToString(), 10.0)
        print("| flood | p99 before | p99 during | ratio | verdict |\n| --- | --- | --- | --- | --- |", flush=True)
        return 0 if all([measure(port, name, options.seconds) for name in FLOODS]) else 1


if __name__ == "__main__":
    sys.exit(main())
