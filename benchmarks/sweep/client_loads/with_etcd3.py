"""The loads for python-etcd3."""

from itertools import islice

import etcd3

from .serve import serve


class Loads:
    def __init__(self, address: str) -> None:
        host, _, port = address.partition(":")
        self.client = etcd3.client(host=host, port=int(port), grpc_options=[("grpc.max_receive_message_length", -1)])

    def get(self, keys: list[str]) -> int:
        return sum(len(self.client.get(key)[0]) for key in keys)

    def put(self, pairs: list[list[str]]) -> None:
        for key, value in pairs:
            self.client.put(key, value)

    def txn(self, pairs: list[list[str]]) -> None:
        for key, value in pairs:
            self.client.put_if_not_exists(key, value)

    def read_all(self, prefix: str) -> int:
        return sum(len(value) for value, _ in self.client.get_prefix(prefix))

    scan = read_all

    def watch(self, prefix: str, count: int) -> int:
        events, cancel = self.client.watch_prefix(prefix, start_revision=1)
        total = sum(len(event.value) for event in islice(events, count))
        cancel()
        return total

    def leases(self, prefix: str, count: int) -> int:
        for _ in range(count):
            self.client.lease(60).revoke()
        return count

    def lock(self, prefix: str, count: int) -> int:
        for _ in range(count):
            with self.client.lock(prefix):
                pass
        return count


if __name__ == "__main__":
    serve(Loads)
