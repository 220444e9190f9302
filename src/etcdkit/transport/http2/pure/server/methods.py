"""A method's handler, and its counters."""

from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Final

from etcdkit.transport.http2.limits import CLIENT_VERSIONS_MAX, VERSION_BYTES_MAX

if TYPE_CHECKING:
    from etcdkit.transport.grpc.call import Call, StreamHandler

# Stands for all numbers that gRPC does not know.
OTHER_CODE: Final = 17


class PureMethod:
    def __init__(self, handler: Callable[[Call], Any], *, is_urgent: bool = False, may_stall: bool = False) -> None:
        self.handler = handler
        self.is_urgent = is_urgent  # it is not refused when memory is short
        self.may_stall = may_stall  # its handler limits the unsent data and its age; the budget does not
        self.started = self.messages_received = self.messages_sent = self.bytes_received = self.bytes_sent = 0
        self.observe: Callable[[float], None] | None = None
        self.client_versions: dict[bytes | None, int] = {}
        self._codes = [0] * (OTHER_CODE + 1)

    @property
    def handled(self) -> dict[int, int]:
        return {code: count for code, count in enumerate(self._codes) if count}

    def count_begun(self, version: bytes | None) -> None:
        """Clients choose the text of their version, so only a limited number of versions is kept."""
        self.started += 1
        versions = self.client_versions
        has_room = len(versions) < CLIENT_VERSIONS_MAX and len(version or b"") <= VERSION_BYTES_MAX
        if version not in versions and not has_room:
            version = b"other"
        versions[version] = versions.get(version, 0) + 1

    def count_ended(self, code: int) -> None:
        self._codes[code if 0 <= code < OTHER_CODE else OTHER_CODE] += 1


class PureUnaryMethod(PureMethod):
    def __init__(self, handle: Callable[[Call], None], *, is_urgent: bool = False) -> None:
        super().__init__(handle, is_urgent=is_urgent)


class PureStreamMethod(PureMethod):
    def __init__(self, open: Callable[[Call], StreamHandler], *, may_stall: bool = False) -> None:
        super().__init__(open, may_stall=may_stall)
