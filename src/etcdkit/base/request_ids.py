"""Request ids. They are apart from `ids` because they are compiled, and clients should not load that code."""


class RequestIdGenerator:
    """Generates request ids that are unique in the cluster, without asking other members.

        | 16 bits: low bits of the member id | 40 bits: unix ms at start | 8 bits: counter |

    The low 48 bits only grow, so a restarted member repeats an id only if it always issued more than 256 per ms.
    Upstream: pkg/idutil.
    """

    __slots__ = ("_prefix", "_suffix")

    def __init__(self, member_id: int, wall_ms: int) -> None:
        self._prefix = (member_id & 0xFFFF) << 48
        self._suffix = (wall_ms & 0xFF_FFFF_FFFF) << 8

    def next_id(self) -> int:
        self._suffix = (self._suffix + 1) & 0xFFFF_FFFF_FFFF
        return self._prefix | self._suffix
