"""Makes TLS handshakes with given files, and returns their outcomes."""

import asyncio

from etcdkit.transport.tls import TlsSettings
from tests.support.patience import PATIENCE_SECONDS
from tests.support.transport.secure import Silent, secure


class Asking(Silent):
    def connection_made(self, transport):
        super().connection_made(transport)
        transport.write(b"x")

    def connection_lost(self, exc):
        self.has_more.set()


def settings_in(folder, name):
    files = {
        "cert_file": f"{name}.pem",
        "key_file": f"{name}.key",
        "trusted_ca_file": "trusted.pem",
        "crl_file": "crl.der",
    }
    return TlsSettings(**{flag: str(folder / file) for flag, file in files.items()})


async def try_twice(folder, host, *, server, client):
    """Return whether each of two connections gets an answer."""

    async def ask(made):
        try:
            app = await made.client.connect("127.0.0.1", made.port, Asking, name=host)
        except ConnectionError:
            return False
        await asyncio.wait_for(app.has_more.wait(), PATIENCE_SECONDS)
        app.transport.abort()
        return bool(app.received)

    async with secure(settings_in(folder, server), client=settings_in(folder, client)) as made:
        return [await ask(made), await ask(made)]
