"""What all HTTP/1.1 clients share: the head of a request, and a whole response. It needs no library (for etcdctl)."""

from collections.abc import Iterable, Mapping
from typing import NamedTuple


class HttpFailed(OSError):
    """The other side answered with what is no HTTP, or with too much of it; or the URL is none that can be asked."""


class HttpAnswer(NamedTuple):
    """A whole answer."""

    status: int
    headers: Mapping[str, str] = {}  # Names in lower case; of equal ones the last.
    body: bytes = b""

    @property
    def text(self) -> str:
        return self.body.decode("utf-8", "replace").strip()


def format_head(method: str, target: str, fields: Iterable[tuple[str, str]]) -> bytes:
    """Return the head of a request. Raise ValueError for a control character, which could add a field."""
    lines = [f"{method} {target} HTTP/1.1", *(f"{name}: {value}" for name, value in fields)]
    text = "".join(lines)
    if "\r" in text or "\n" in text or "\0" in text:
        raise ValueError(f"a control character in the head of a request: {lines}")
    return "\r\n".join([*lines, "", ""]).encode("utf-8", "surrogateescape")
