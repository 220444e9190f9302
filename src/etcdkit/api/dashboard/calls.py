"""Interface of a cluster for the dashboard: calls of the v3 API, made for the user of the page.

A member implements it in process (`member_calls`), `etcdctl dashboard` with a client. Both send the same requests, so
etcd's roles decide what a user sees and changes, and everything works with Go's etcd, too.

The JSON gateway would not do: it allows all origins by default, and cannot reach other members. The page is plain ES
modules, without a build step. It leaves formats, such as exports and Kubernetes objects, to the Python code.
"""

from collections.abc import AsyncGenerator
from typing import Final, Protocol

from google.protobuf.message import Message

from etcdkit.base.errors import FAILED_PRECONDITION, EtcdError
from etcdkit.client.core.failure import NEEDS_LOGIN, classify
from etcdkit.client.rpc.method import MAINTENANCE_STATUS, Method
from etcdkit.pb import rpc_pb2 as rpc

# Unless the election timeout shows that the links are slower.
ANSWER_SECONDS_DEFAULT: Final = 2.0


class LoginNeedsQuorum(EtcdError):
    """A login goes through the log, so a member without a leader cannot grant one."""

    code = FAILED_PRECONDITION
    text = "A login needs a quorum. The member answers, but it has no leader."


class ClusterCalls(Protocol):
    """The v3 API of a cluster. All methods raise EtcdError."""

    answer_seconds: float  # a member that does not answer within this time counts as down

    @property
    def is_one_member(self) -> bool:
        """Whether all calls reach the same member, so that it can answer reads alone without going back in time."""

    async def call[Answer: Message](
        self, target: Method[Answer], request: Message, at: rpc.Member | None = None
    ) -> Answer:
        """Make one call, if `at` is given to that member. Raise WrongMember if only others answer at its addresses."""

    def stream(self, path: bytes, request: Message, at: rpc.Member | None = None) -> AsyncGenerator[bytes]:
        """Send one request, and yield the messages of the answer. Closing the generator ends the call."""

    async def read_metrics(self, member: rpc.Member) -> str:
        """Return the text of a member's /metrics; empty if they cannot be reached."""

    async def is_leaderless(self) -> bool:
        """Return whether a member says that it has no leader, and none that it has one. This needs no login."""

    async def find_split(self) -> str:
        """Return why the endpoints are separate clusters; empty if nothing shows that."""

    async def has_v2_keys(self) -> bool | None:
        """Return whether the cluster has keys of the v2 API; None if v2 authentication hides that."""


def asks_for_login(error: EtcdError) -> bool:
    """Return whether the user must log in (again)."""
    return classify(error) in NEEDS_LOGIN


async def check_login(calls: ClusterCalls) -> None:
    """Raise if the cluster asks for a login. No role is needed."""
    try:
        await calls.call(MAINTENANCE_STATUS, rpc.StatusRequest())
    except EtcdError as error:
        if asks_for_login(error):
            raise
