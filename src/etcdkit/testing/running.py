"""RunningEtcd: an etcd that the tests have not started, such as a service of a CI job.

One process of tests has it for itself, and deletes everything. Several processes share it if each has a namespace: a
prefix that its clients put before all keys. Then each deletes only its own keys. Leases, users and roles have no
namespace, so they stay.
"""

from collections.abc import Sequence
from typing import Self

from etcdkit.base.display.reprs import describe, without_passwords
from etcdkit.throwaway.access import Access
from etcdkit.throwaway.target import Target


class NotEmpty(RuntimeError):
    """The etcd has keys, which may be in use: tests would delete them."""


class RunningEtcd(Access):
    """A running etcd, within a `with` statement. It must be empty at the beginning, and is empty at the end."""

    def __init__(self, endpoints: Sequence[str], *, namespace: str = "") -> None:
        self._endpoints = endpoints
        self._namespace = namespace

    def __repr__(self) -> str:
        return describe(self, endpoints=without_passwords(self._endpoints), namespace=self._namespace or None)

    @property
    def target(self) -> Target:
        return Target(self._endpoints, namespace=self._namespace)

    @property
    def endpoint(self) -> str:
        """Where clients reach its first member."""
        return self._endpoints[0]

    def __enter__(self) -> Self:
        with self.target.rpc_client() as client:
            count = client.kv.get(self._namespace.encode(), prefix=True, count_only=True).count
        if count:
            where = ",".join(self._endpoints)
            below = f" below {self._namespace}" if self._namespace else ""
            raise NotEmpty(
                f"the etcd at {where} has {count} keys{below}, and tests delete all keys{below}: name an empty one"
            )
        return self

    def __exit__(self, *exc_info: object) -> None:
        self.reset()

    def reset(self) -> None:
        """Delete everything; with a namespace, only its keys."""
        if not self._namespace:
            super().reset()
            return
        with self.target.rpc_client() as client:
            client.kv.delete(self._namespace.encode(), prefix=True)
