"""One instance of a service, for `test_service_campaign.py`: python service_instance.py ENDPOINTS PERIOD_SECONDS

It holds a schedule, finishes its jobs, and campaigns. It prints `reached TIME` after each write that a quorum has
confirmed, and `refused` for each write of a deposed leader that was not accepted.
"""

import asyncio
import copy
import os
import sys
import time
from contextlib import suppress

from etcdkit import AsyncClient, EtcdError, put

TTL = 2
REST_SECONDS = 0.05


async def repeat(work):
    while True:
        with suppress(EtcdError):
            await work()
        await asyncio.sleep(REST_SECONDS)


async def main(endpoints, period):
    client, fences = AsyncClient(endpoints), []
    queue = client.queue("jobs", ttl=TTL, attempts=1_000)

    async def work():
        async with queue.take() as job:
            await asyncio.sleep(period / 4)
            await job.finish(put(f"finished/{job.due.timestamp()}", ""))

    async def probe():
        await client.put("probe", "")
        print("reached", time.time(), flush=True)

    async def lead(leadership):
        # A copy does not know of the loss, so only the cluster can refuse it.
        fences.append((copy.copy(leadership.is_held), leadership.revision))
        await asyncio.Event().wait()

    async def write_as_leader():
        for fence in fences.copy():
            if not await client.txn().when(fence[0]).then(put("led", str(fence[1]))).commit():
                fences.remove(fence)
                print("refused", flush=True)

    async def hold():
        async with queue.schedule("tick", "", every=period):
            await asyncio.gather(*map(repeat, (work, probe, write_as_leader, campaign)))

    async def campaign():
        await client.election("leader").run(str(os.getpid()), lead, ttl=TTL)

    await repeat(hold)


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1], float(sys.argv[2])))
