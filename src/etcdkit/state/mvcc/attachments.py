"""The store's interface to leases: does a lease exist, and which keys are attached to it."""

from typing import Protocol


class LeaseAttachments(Protocol):
    """The lessor, as the store uses it."""

    def exists(self, lease_id: int) -> bool:
        """Return whether a key may be attached to the lease."""

    def attach(self, lease_id: int, key: bytes) -> None:
        """`key` is attached to the lease now."""

    def detach(self, lease_id: int, key: bytes) -> None:
        """`key` is no longer attached to the lease."""


class NoLeases:
    """A lessor that never granted a lease."""

    def exists(self, lease_id: int) -> bool:
        return False

    def attach(self, lease_id: int, key: bytes) -> None:
        pass

    def detach(self, lease_id: int, key: bytes) -> None:
        pass
