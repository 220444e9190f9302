import asyncio
import io
import os
import sys

import pytest

from etcdkit.cli.common.exits import Exit
from etcdkit.cli.common.flags import FlagSet
from etcdkit.cli.etcdctl.session import Session
from etcdkit.cli.etcdctl.table import ROOT, flags_of
from etcdkit.testing import EtcdServer
from tests.support.patience import wait_until


def test_an_empty_password_is_asked_for_once(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(b"\n\n")))
    session = Session(FlagSet(flags_of([ROOT])).parse(["--user=root"]), {})

    async def connect() -> None:
        await (await session.new_async_client()).close()

    asyncio.run(connect())

    assert capsys.readouterr().out.count("Password: ") == 1


def test_a_failed_login_leaves_no_connection_open():
    """A continuous backup retries its login for as long as it runs."""
    with EtcdServer(root_password="secret") as server:
        arguments = [f"--endpoints={server.endpoint}", "--user=root:wrong", "--dial-timeout=4m"]
        session = Session(FlagSet(flags_of([ROOT])).parse(arguments), {})
        files, failures = len(os.listdir("/dev/fd")), []

        for _ in range(10):
            with pytest.raises(Exit, match="authentication failed") as failure:
                session.new_client(session.endpoints)
            failures.append(failure)  # so that no garbage collection closes the client

        assert len(os.listdir("/dev/fd")) <= files


def test_a_login_says_that_skipping_verification_has_turned_tls_on(etcd_server):
    arguments = [f"--endpoints={etcd_server.endpoint}", "--user=root:secret", "--insecure-skip-tls-verify"]
    session = Session(FlagSet(flags_of([ROOT])).parse([*arguments, "--dial-timeout=1s"]), {})

    def explain():
        with pytest.raises(Exit) as failure:
            session.client()
        return "--insecure-skip-tls-verify turns TLS on" in str(failure.value)

    wait_until(explain, "a handshake within the timeout")


def endpoints_of(*words, **environment):
    session = Session(FlagSet(flags_of([ROOT])).parse(list(words)), environment)
    session.settle()
    return session.endpoints


@pytest.mark.parametrize("name", ["ETCDCTL_ENDPOINT", "ETCDCTL_PEERS"])
def test_a_variable_of_api_2_does_not_lead_to_the_default_endpoint(name):
    staging = {name: "http://staging:2379"}
    with pytest.raises(Exit, match=f"{name} is set, but only API 2 reads it"):
        endpoints_of(**staging)

    assert endpoints_of("--endpoints=a:1", **staging) == endpoints_of(ETCDCTL_ENDPOINTS="a:1", **staging) == ["a:1"]
    assert endpoints_of(**{name: "http://b:2379,http://localhost:2379/"}) == endpoints_of() == ["127.0.0.1:2379"]
    assert endpoints_of(**{name: "https://127.0.0.1:2379"}) == ["127.0.0.1:2379"]


def test_a_domain_without_usable_records_does_not_lead_to_the_default_endpoint(monkeypatch):
    monkeypatch.setattr("etcdkit.cli.etcdctl.session.find_endpoints", lambda *_, **__: [])
    with pytest.raises(Exit, match="list no endpoint with TLS"):
        endpoints_of("--discovery-srv=x.test")

    assert endpoints_of("--discovery-srv=x.test", "--endpoints=a:1") == ["a:1"]
