"""The loads for etcd-client-py, which wraps a client in Rust. Its watch cannot start in the past."""

from typing import Any

from etcd_client import Client, Compare, CompareOp, Txn, TxnOp

from .serve import in_tasks, serve


class Loads:
    def __init__(self, address: str) -> None:
        self._client = Client([f"http://{address}"])
        self._connection: Any = None

    async def _connect(self) -> Any:
        self._connection = self._connection or await self._client.connect().__aenter__()
        return self._connection

    async def get(self, keys: list[str]) -> int:
        client = await self._connect()
        return sum([len(await client.get(key.encode())) for key in keys])

    async def put(self, pairs: list[list[str]]) -> None:
        client = await self._connect()
        for key, value in pairs:
            await client.put(key.encode(), value.encode())

    async def put_concurrent(self, pairs: list[list[str]]) -> None:
        await self._connect()
        await in_tasks(self.put, pairs)

    async def txn(self, pairs: list[list[str]]) -> None:
        client = await self._connect()
        for key, value in pairs:
            is_missing = Compare.create_revision(key.encode(), CompareOp.EQUAL, 0)
            await client.txn(Txn().when([is_missing]).and_then([TxnOp.put(key.encode(), value.encode())]))

    async def read_all(self, prefix: str) -> int:
        client = await self._connect()
        return sum(len(value) for _, value in await client.get_prefix(prefix.encode()))

    scan = read_all


if __name__ == "__main__":
    serve(Loads)
