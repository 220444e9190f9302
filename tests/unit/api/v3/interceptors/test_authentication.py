"""Authentication: finds the user of a call."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from etcdkit.api.v3.interceptors.authentication import Authenticator, token_of
from etcdkit.base.log import silent_logger
from etcdkit.state.auth import AuthStore
from etcdkit.state.auth.tokens import SimpleTokens
from etcdkit.state.request.auth_info import INVALID_TOKEN, NO_AUTH_INFO
from etcdkit.storage.backend.backend import Backend
from tests.unit.api.v3.unary_call import UnaryCall


class CallWith(UnaryCall):
    connection: object = None
    is_crowded = False

    def __init__(self, **metadata: bytes) -> None:
        super().__init__(b"")
        self._metadata = {name.replace("_", "-").encode(): value for name, value in metadata.items()}

    def metadata(self, name: bytes) -> bytes | None:
        return self._metadata.get(name)


class World:
    """A store of users at revision 4, and the token of one of them."""

    def __init__(self, backend: Backend) -> None:
        self.store = AuthStore(backend, SimpleTokens(clock=lambda: 0.0, choose=lambda letters: letters[0]))
        self.store.revision = 4
        self.token = self.store.tokens.assign(b"u", 1, b"letters", 9)

    def authenticator(self, common_name: bytes | None = None) -> Authenticator:
        return Authenticator(self.store, silent_logger(), lambda call: common_name)


@pytest.fixture
def world(tmp_path: Path) -> Iterator[World]:
    backend = Backend.open(tmp_path)
    yield World(backend)
    backend.close()


def test_where_a_token_may_stand() -> None:
    assert token_of(CallWith(token=b"a", authorization=b"b")) == b"a"
    assert token_of(CallWith(authorization=b"b")) == b"b"
    assert token_of(CallWith(authorization=b"Bearer b")) == b"b"
    assert token_of(CallWith()) is None


def test_a_token_is_its_user_at_the_revision_of_now(world: World) -> None:
    auth_info = world.authenticator().identify(CallWith(token=world.token))

    assert (auth_info.username, auth_info.revision, auth_info.is_valid) == (b"u", 4, True)
    world.store.revision = 5
    assert world.authenticator().identify(CallWith(token=world.token)).revision == 5


def test_a_wrong_token_is_worse_than_none(world: World) -> None:
    authenticator = world.authenticator(b"cn")

    assert authenticator.identify(CallWith(token=b"other.1")) is INVALID_TOKEN
    assert authenticator.find(CallWith(token=b"other.1")) is None, "it may be one that is to come"
    assert world.authenticator().identify(CallWith()) is NO_AUTH_INFO
    assert authenticator.pending_index(CallWith(token=b"other.12")) == 13
    assert authenticator.pending_index(CallWith(token=world.token)) == authenticator.pending_index(CallWith()) == 0


def test_a_certificate_counts_without_a_token_and_outside_of_the_gateway(world: World) -> None:
    """CVE-2018-16886."""
    authenticator = world.authenticator(b"cn")
    auth_info = authenticator.identify(CallWith())

    assert (auth_info.username, auth_info.revision) == (b"cn", 4)
    assert authenticator.identify(CallWith(token=world.token)).username == b"u"
    assert authenticator.identify(CallWith(grpcgateway_accept=b"*/*")) is NO_AUTH_INFO
