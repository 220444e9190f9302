"""Link: the connection between clients and a server for tests, which can be cut like a cable.

with Link(server.endpoint) as link, RpcClient([link.endpoint]) as client:
    link.cut()          # nothing arrives any more, and neither side gets an error
"""

from typing import Final, Self

from etcdkit.base.display.reprs import describe
from etcdkit.throwaway.links import Links

_SERVER: Final = "server"


class Link:
    """An endpoint that leads to the one of a server, within a `with` statement."""

    def __init__(self, endpoint: str) -> None:
        self._links = Links(dict)
        self.endpoint = self._links.add(_SERVER, endpoint)

    def __repr__(self) -> str:
        return describe(self, endpoint=self.endpoint)

    def cut(self) -> None:
        """Deliver nothing any more, in both directions. Connections stay open."""
        self._links.cut(_SERVER)

    def heal(self) -> None:
        """Deliver again, first what was sent meanwhile."""
        self._links.heal(_SERVER)

    def close(self) -> None:
        """Close all connections."""
        self._links.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exc_info: object) -> None:
        self.close()
