"""Each certificate of the table gets its verdict. tests/compat/security/test_certificates_real.py asks Go itself."""

import asyncio
from contextlib import suppress

import pytest
import uvloop

from etcdkit.transport.tls import Credentials
from tests.support.certificate_table import IS_CA, KUBERNETES, NAME, RECIPES, Recipe, issue, prepare, trust
from tests.support.patience import PATIENCE_SECONDS
from tests.support.transport.secure import LOG, secure
from tests.unit.transport.tls.verdicts import Asking, settings_in, try_twice

pytestmark = pytest.mark.slow(order=4)


def own_fault(folder, host="localhost", *, is_peer=True):
    found = Credentials(settings_in(folder, "node"), LOG).find_own_fault([host], is_peer=is_peer)
    return found and found[1]


@pytest.mark.parametrize("name", RECIPES)
def test_the_verdict_is_that_of_go(name, tmp_path):
    recipe = RECIPES[name]
    prepare(tmp_path, recipe)
    as_server = recipe.as_server and not recipe.limit
    as_client = recipe.as_client and not (recipe.limit and recipe.is_limit_for_clients)

    def verdicts(server, client):
        return uvloop.run(try_twice(tmp_path, recipe.host, server=server, client=client))

    assert verdicts("node", "plain") == [as_server] * 2
    if not recipe.revokes_0x1000:
        assert (own_fault(tmp_path, recipe.host) is None) == (as_server and as_client)
    # A port learns of an odd key usage from its own certificate, or from the first client that has one.
    assert verdicts("node", "node") == [as_server and as_client] * 2
    assert verdicts("plain", "node") == [as_client and name not in ("kubernetes", "any usage"), as_client]
    trust(tmp_path, "".join(issue(tmp_path, each, IS_CA, subject="twin") for each in "ab"))  # now by pyOpenSSL
    assert verdicts("plain", "node") == [as_client] * 2


@pytest.mark.parametrize("first_issuer", ["", "stranger"])
def test_a_chain_with_two_versions_of_a_ca_gets_a_cure_that_works(first_issuer, tmp_path):
    prepare(tmp_path, Recipe())
    issue(tmp_path, "stranger", IS_CA, subject="stranger")
    untrusted, crossed = (issue(tmp_path, "new", IS_CA, subject="new", issuer=each) for each in (first_issuer, "ca"))
    leaf = issue(tmp_path, "node", NAME, subject="node", issuer="new")

    (tmp_path / "node.pem").write_text(leaf + untrusted + crossed)
    assert own_fault(tmp_path).is_valid_in_go and "has a CA twice" in own_fault(tmp_path).text
    (tmp_path / "node.pem").write_text(leaf + crossed)
    assert own_fault(tmp_path) is None
    (tmp_path / "node.pem").write_text(leaf + untrusted + crossed)
    trust(tmp_path, untrusted)
    assert own_fault(tmp_path) is None


def test_a_refused_stranger_does_not_end_another_connection(tmp_path):
    """A failed check of an RSA signature stays in the error queue of OpenSSL 3, which `make test-lowest` has."""
    prepare(tmp_path, Recipe(ca_key="rsa"))
    trust(tmp_path, issue(tmp_path, "new", IS_CA, subject="ca", key="rsa"))
    issue(tmp_path, "foreign", IS_CA, subject="ca", key="rsa")
    issue(tmp_path, "stranger", NAME, subject="stranger", issuer="foreign")

    async def scenario():
        async with secure(settings_in(tmp_path, "plain")) as made:
            bystander = await made.client.connect("127.0.0.1", made.port, Asking, name="localhost")
            for _ in range(3):
                await asyncio.wait_for(bystander.has_more.wait(), PATIENCE_SECONDS)
                assert await try_twice(tmp_path, "localhost", server="plain", client="stranger") == [False, False]
                assert not bystander.transport.is_closing()
                bystander.has_more.clear()
                bystander.transport.write(b"x")
            bystander.transport.abort()

    uvloop.run(scenario())


def test_a_client_port_may_have_a_certificate_of_another_ca(tmp_path):
    prepare(tmp_path, Recipe(other_ca="only"))

    assert own_fault(tmp_path, is_peer=False) is None
    assert "subjectAltName" in own_fault(tmp_path, "elsewhere", is_peer=False).text
    assert "add its CA" in own_fault(tmp_path).text


@pytest.mark.parametrize(
    ("recipe", "changes"),
    [
        (Recipe(leaf=KUBERNETES), True),
        (Recipe(leaf=KUBERNETES, other_ca="only"), False),
        (RECIPES["only for servers"], False),
    ],
    ids=["trusted", "forged", "only for servers"],
)
def test_only_a_client_that_go_accepts_changes_the_library_of_a_port(recipe, changes, tmp_path):
    prepare(tmp_path, recipe)

    async def has_changed():
        async with secure(settings_in(tmp_path, "plain"), client=settings_in(tmp_path, "node")) as made:
            before = made.server.credentials.server_context()
            with suppress(ConnectionError):
                app = await made.client.connect("127.0.0.1", made.port, Asking, name=recipe.host)
                await asyncio.wait_for(app.has_more.wait(), PATIENCE_SECONDS)
            return made.server.credentials.server_context() is not before

    assert uvloop.run(has_changed()) is changes
