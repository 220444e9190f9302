"""Calls of one Python client library, which must be installed in the interpreter that runs this.

    python python_calls.py LIBRARY get|put HOST:PORT CALLS

LIBRARY is `etcdkit`, `etcdkit-h2`, `etcdkit-async`, `aetcd`, `etcd3` or `etcd3gw`. A synchronous library makes one call
at a time, an asynchronous one has 400 under way on its connection. Prints seconds, and seconds of CPU.
"""

from __future__ import annotations

import asyncio
import os
import sys
import time
from collections.abc import Awaitable, Callable
from typing import Any, Final

KEY: Final = "benchkey"
VALUE: Final = b"v" * 256
AT_ONCE: Final = 400
WARM_UP_DIVISOR: Final = 10


def run_blocking(call: Callable[[], Any], calls: int) -> None:
    for _ in range(calls):
        call()


async def run_async(call: Callable[[], Awaitable[Any]], calls: int) -> None:
    async def work() -> None:
        for _ in range(calls // AT_ONCE):
            await call()

    await asyncio.gather(*(work() for _ in range(AT_ONCE)))


def measure_blocking(library: str, method: str, address: str, calls: int) -> tuple[float, float]:
    client: Any
    host, _, port = address.partition(":")
    if library in ("etcdkit", "etcdkit-h2"):
        from etcdkit import Client

        os.environ["ETCDKIT_HTTP2"] = "h2" if library == "etcdkit-h2" else "nghttp2"
        client = Client(address)
    elif library == "etcd3":
        import etcd3

        client = etcd3.client(host=host, port=int(port))
    else:
        from etcd3gw.client import client as make_client

        client = make_client(host=host, port=int(port))
    client.put(KEY, VALUE)
    call = (lambda: client.put(KEY, VALUE)) if method == "put" else (lambda: client.get(KEY))
    run_blocking(call, calls // WARM_UP_DIVISOR)
    began, cpu = time.perf_counter(), time.process_time()
    run_blocking(call, calls)
    return time.perf_counter() - began, time.process_time() - cpu


async def measure_async(library: str, method: str, address: str, calls: int) -> tuple[float, float]:
    client: Any
    key: Any = KEY
    if library == "etcdkit-async":
        from etcdkit import AsyncClient

        client = AsyncClient(address)
    else:
        import aetcd

        host, _, port = address.partition(":")
        client, key = aetcd.Client(host=host, port=int(port)), KEY.encode()
    await client.put(key, VALUE)
    call = (lambda: client.put(key, VALUE)) if method == "put" else (lambda: client.get(key))
    await run_async(call, calls // WARM_UP_DIVISOR)
    began, cpu = time.perf_counter(), time.process_time()
    await run_async(call, calls)
    taken = time.perf_counter() - began, time.process_time() - cpu
    await client.close()
    return taken


def main() -> None:
    library, method, address, calls = sys.argv[1:]
    if library in ("etcdkit-async", "aetcd"):
        seconds, cpu_seconds = asyncio.run(measure_async(library, method, address, int(calls)))
    else:
        seconds, cpu_seconds = measure_blocking(library, method, address, int(calls))
    print(seconds, cpu_seconds)


if __name__ == "__main__":
    main()
