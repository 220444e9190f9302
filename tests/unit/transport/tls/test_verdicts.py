"""Each certificate of the table gets Go's verdict. tests/compat/test_certificates_real.py asks Go itself."""

from __future__ import annotations

import asyncio

import pytest
import uvloop

from etcdkit.transport.tls import TlsSettings
from tests.certificate_table import IS_CA, RECIPES, issue, prepare, trust
from tests.patience import PATIENCE_SECONDS
from tests.unit.transport.tls.secure import Silent, secure


class Asking(Silent):
    def connection_made(self, transport):
        super().connection_made(transport)
        transport.write(b"x")

    def connection_lost(self, exc):
        self.has_more.set()


async def try_twice(folder, host, *, server, client):
    """Return whether each of two connections gets an answer."""

    def side(name):
        files = {
            "cert_file": f"{name}.pem",
            "key_file": f"{name}.key",
            "trusted_ca_file": "trusted.pem",
            "crl_file": "crl.der",
        }
        return TlsSettings(**{flag: str(folder / file) for flag, file in files.items()})

    async def ask(made):
        try:
            app = await made.client.connect("127.0.0.1", made.port, Asking, name=host)
        except ConnectionError:
            return False
        await asyncio.wait_for(app.has_more.wait(), PATIENCE_SECONDS)
        app.transport.abort()
        return bool(app.received)

    async with secure(side(server), client=side(client)) as made:
        return [await ask(made), await ask(made)]


@pytest.mark.parametrize("name", RECIPES)
def test_the_verdict_is_that_of_go(name, tmp_path):
    recipe = RECIPES[name]
    prepare(tmp_path, recipe)
    as_server = recipe.as_server and not recipe.limit
    as_client = recipe.as_client and not (recipe.limit and recipe.is_limit_for_clients)

    def verdicts(server, client):
        return uvloop.run(try_twice(tmp_path, recipe.host, server=server, client=client))

    assert verdicts("node", "plain") == [as_server] * 2
    # A port learns of an odd key usage from its own certificate, or from the first client that has one.
    assert verdicts("node", "node") == [as_server and as_client] * 2
    assert verdicts("plain", "node") == [as_client and name not in ("kubernetes", "any usage"), as_client]
    trust(tmp_path, "".join(issue(tmp_path, each, IS_CA, subject="twin") for each in "ab"))  # now by pyOpenSSL
    assert verdicts("plain", "node") == [as_client] * 2
