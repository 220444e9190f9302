"""A read that takes many requests. `client.aio.keys.read_parts` sends them."""

from abc import ABC, abstractmethod

from etcdkit.base.errors import EtcdError, RequestTooLarge
from etcdkit.pb import rpc_pb2 as rpc


class KeyReader[Item](ABC):
    """Chooses each request from the responses so far."""

    is_done = False
    revision = 0  # of the whole result; known after the first response
    # For progress bars.
    done = 0
    total = 0

    @abstractmethod
    def request(self) -> rpc.RangeRequest:
        """Return the next request."""

    @abstractmethod
    def take(self, answer: rpc.RangeResponse) -> list[Item]:
        """Return what the response adds to the result."""

    @abstractmethod
    def recover(self, error: EtcdError) -> None:
        """Go on after a failed request, or raise EtcdError."""


def is_too_large(error: EtcdError) -> bool:
    """Return whether a member, a proxy or the client has refused a request or a response for its size."""
    signs = (RequestTooLarge.text, "message larger than max", "HTTP status code received from server: 413")
    return any(sign in error.text for sign in signs)
