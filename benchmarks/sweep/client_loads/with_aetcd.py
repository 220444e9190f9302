"""The loads for aetcd."""

import aetcd

from .serve import in_tasks, serve


class Loads:
    def __init__(self, address: str) -> None:
        host, _, port = address.partition(":")
        self.client = aetcd.Client(host=host, port=int(port), options={"grpc.max_receive_message_length": -1})

    async def get(self, keys: list[str]) -> int:
        return sum([len((await self.client.get(key.encode())).value) for key in keys])

    async def put(self, pairs: list[list[str]]) -> None:
        for key, value in pairs:
            await self.client.put(key.encode(), value.encode())

    async def put_concurrent(self, pairs: list[list[str]]) -> None:
        await in_tasks(self.put, pairs)

    async def txn(self, pairs: list[list[str]]) -> None:
        make = self.client.transactions
        for key, value in pairs:
            await self.client.transaction(
                [make.create(key.encode()) == 0], [make.put(key.encode(), value.encode())], []
            )

    async def read_all(self, prefix: str) -> int:
        return sum(len(found.value) for found in await self.client.get_prefix(prefix.encode()))

    scan = read_all

    async def watch(self, prefix: str, count: int) -> int:
        sizes = []
        watch = await self.client.watch_prefix(prefix.encode(), start_revision=1)
        async for event in watch:
            sizes.append(len(event.kv.value))
            if len(sizes) == count:
                break
        await watch.cancel()
        return sum(sizes)

    async def leases(self, prefix: str, count: int) -> int:
        for _ in range(count):
            await (await self.client.lease(60)).revoke()
        return count

    async def lock(self, prefix: str, count: int) -> int:
        for _ in range(count):
            async with self.client.lock(prefix.encode()):
                pass
        return count


if __name__ == "__main__":
    serve(Loads)
