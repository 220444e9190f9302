"""A stand-in for the lookup of SRV records."""

from etcdkit.transport.srv import Dns, LookupFailed, SrvTarget


class Records(Dns):
    """Answers from a table; other names are unknown."""

    def __init__(self, records: dict[str, list[SrvTarget]]) -> None:
        super().__init__()
        self._records = records

    async def find_targets(self, name: str) -> list[SrvTarget]:
        if name not in self._records:
            raise LookupFailed(f"lookup {name}: no such host")
        return self._records[name]
