"""Which changes of the CA file end a connection that is open. Those of a CRL: test_revocation.py."""

from contextlib import asynccontextmanager

import pytest
import uvloop

from etcdkit.transport.tls import TlsSettings
from tests.support.certificates import Authority
from tests.support.patience import until
from tests.support.transport.secure import Silent, secure


class Port:
    """A port that trusts the CAs "own" and "other". `namesake` has the name of "own", and another key."""

    def __init__(self, folder, *, is_lenient=False):
        (folder / "later").mkdir()
        own, other = Authority(folder, "own", is_bare=True), Authority(folder, "other")
        self.own, self.other = own.cert.read_bytes(), other.cert.read_bytes()
        self.namesake = Authority(folder / "later", "own", is_bare=True).cert.read_bytes()
        self.path = folder / "trusted"
        self.path.write_bytes(self.own + self.other + self.namesake * is_lenient)
        self._sides = [
            TlsSettings(cert_file=str(pair.cert), key_file=str(pair.key), trusted_ca_file=str(trusted))
            for pair, trusted in ((other.issue("server"), self.path), (own.issue("client"), other.cert))
        ]

    @asynccontextmanager
    async def _connected(self, endpoint):
        async with secure(self._sides[0], client=self._sides[1], endpoint=endpoint) as made:
            app = await made.client.connect("127.0.0.1", made.port, Silent)
            app.transport.write(b"1")
            await app.wait_received(1)
            yield made, app
            app.transport.abort()

    def is_ended_by(self, contents, endpoint="client"):
        """Each content is that of the file at one review; None stands for no file."""

        async def scenario():
            async with self._connected(endpoint) as (made, app):
                for content in contents:
                    self.path.unlink(missing_ok=True)
                    if content is not None:
                        self.path.write_bytes(content)
                    made.server.open._review()
                app.transport.write(b"2")
                await until(lambda: app.lost.is_set() or len(app.received) == 2)
                return len(app.received) == 1

        return uvloop.run(scenario())


@pytest.mark.parametrize(
    ("contents", "is_ended"),
    [
        pytest.param(lambda it: [it.other] * 2, True, id="removed"),
        pytest.param(lambda it: [it.namesake] * 2, True, id="replaced under its name"),
        pytest.param(lambda it: [None, it.other, it.other], True, id="removed after a failure"),
        pytest.param(lambda it: [it.own] * 2, False, id="another one is removed"),
        pytest.param(lambda it: [it.other, it.own, it.other], False, id="absent once at a time"),
        pytest.param(lambda it: [it.other, None, None], False, id="missing"),
        pytest.param(lambda it: [b""] * 2, False, id="empty"),
        pytest.param(lambda it: [it.other + it.own[:100]] * 2, False, id="cut"),
    ],
)
def test_a_client_needs_its_ca(tmp_path, contents, is_ended):
    port = Port(tmp_path)
    assert port.is_ended_by(contents(port)) == is_ended


@pytest.mark.parametrize("is_removed", [False, True])
def test_the_same_holds_for_a_port_with_pyopenssl(tmp_path, is_removed):
    port = Port(tmp_path, is_lenient=True)
    assert port.is_ended_by([port.namesake if is_removed else port.own] * 2) == is_removed


def test_a_peer_stays_without_its_ca(tmp_path):
    port = Port(tmp_path)
    assert not port.is_ended_by([port.other] * 3, "peer")
