"""Makes fixtures with settings of their own, for a `conftest.py`. The names on the left are those of the fixtures.

from etcdkit.testing import factories

secure_server = factories.etcd_server(tls=True, root_password="secret")
secure_etcd = factories.etcd("secure_server")
"""

# Most test runs with this plugin installed do not use it.
__lazy_modules__ = [
    "etcdkit.base.version",
    "etcdkit.testing.early_clients",
    "etcdkit.testing.installed",
    "etcdkit.testing.running",
    "etcdkit.throwaway.cluster",
    "etcdkit.throwaway.served",
    "etcdkit.throwaway.server",
]

import os
import sys
from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import closing
from importlib import import_module
from importlib.util import find_spec
from typing import TYPE_CHECKING, Any, Final, Literal

import pytest

from etcdkit.base.version import RELEASE
from etcdkit.testing import left_open
from etcdkit.testing.early_clients import refuse_calls
from etcdkit.testing.failure_log import EMPTIED, logs_shown
from etcdkit.testing.installed import find_on_path, needs_another_etcd
from etcdkit.testing.running import RunningEtcd
from etcdkit.throwaway.cluster import EtcdCluster
from etcdkit.throwaway.served import NotInstalled, Served
from etcdkit.throwaway.server import EtcdServer

if TYPE_CHECKING:  # not lazy: pytest evaluates the annotations of each fixture, which would load them
    from etcdkit.client.aio.client import AsyncClient
    from etcdkit.client.sync.client import Client
    from etcdkit.throwaway.access import Access

EXECUTABLE_OPTION: Final = "--etcd-exec"
ENDPOINTS_OPTION: Final = "--etcd-endpoints"

type Scope = Literal["session", "package", "module", "class", "function"]


def etcd_server(
    *, flags: Sequence[str] = (), tls: bool = False, root_password: str = "", scope: Scope = "session"
) -> Any:
    """Return a fixture that is an `EtcdServer` with these settings.

    Without settings, it is the running etcd of `--etcd-endpoints`, if that is given. The workers of pytest-xdist share
    it: the keys of each begin with its name.
    """

    @pytest.fixture(scope=scope)
    def server(request: pytest.FixtureRequest) -> Iterator[Access]:
        endpoints = request.config.getoption(ENDPOINTS_OPTION)
        if endpoints and not (flags or tls or root_password):
            worker = worker_of(request.config)
            with RunningEtcd(endpoints.split(","), namespace=f"{worker}/" if worker else "") as running:
                yield running
            return
        with _make(EtcdServer, request, flags=flags, tls=tls, root_password=root_password) as started:
            with logs_shown(request.config, started):
                yield started

    return server


def _make[AnyServed: Served[Any]](kind: type[AnyServed], request: pytest.FixtureRequest, **settings: Any) -> AnyServed:
    """Return an etcd that runs the program that `describe_program` names. Fail with one line if there is none."""
    executable, alternative = request.config.getoption(EXECUTABLE_OPTION), ""
    if executable:  # a test may have changed the working directory
        executable = os.path.join(request.config.invocation_params.dir, executable)
    if not executable and needs_another_etcd():
        if installed := find_on_path():
            executable = installed.path
        else:
            alternative = ", or put a working etcd on the PATH"
    try:
        return kind(executable=executable, **settings)
    except NotInstalled as error:
        advice = f"{error}{alternative}"
    # Not above, where pytest would show the first error, too.
    pytest.fail(advice, pytrace=False)


def describe_program(config: pytest.Config) -> str:
    """Return which program the fixtures start."""
    if executable := config.getoption(EXECUTABLE_OPTION):
        return f"{executable} ({EXECUTABLE_OPTION})"
    if needs_another_etcd():
        installed = find_on_path()
        return f"{installed.title}, {installed.path}" if installed else "none in this environment, or on the PATH"
    return "none on Windows" if sys.platform == "win32" else f"etcdkit {RELEASE}, in this environment"


def worker_of(config: pytest.Config) -> str:
    """Return the name of this process if it is a worker of pytest-xdist, such as `gw0`."""
    name: str = getattr(config, "workerinput", {}).get("workerid", "")
    return name


def etcd(server: str = "etcd_server") -> Any:
    """Return a fixture that is a client of the fixture `server`, which is empty when a test begins."""

    @pytest.fixture
    def client(request: pytest.FixtureRequest) -> Iterator[Client]:
        # Not a block of the client: inside of one, `with client:` in the tested code would close nothing.
        with closing(_emptied(request, server).client()) as opened:
            yield opened

    return client


def etcd_env(server: str = "etcd_server") -> Any:
    """Return a fixture that points `Client()`, `AsyncClient()` and etcdctl at the fixture `server`, which is empty when
    a test begins. It sets their variables for the time of the test, and is the server. Clients that have read
    other variables before raise at each call."""

    @pytest.fixture
    def environment(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> Access:
        served = _emptied(request, server)
        if served.target.namespace:
            advice = f"a plain Client() has no namespace: it cannot share {ENDPOINTS_OPTION} with other workers"
            pytest.fail(advice, pytrace=False)
        for name in [name for name in os.environ if name.startswith("ETCDCTL_")]:
            monkeypatch.delenv(name)  # the developer's own user or certificate
        for name, text in served.target.variables.items():
            monkeypatch.setenv(name, text)
        refuse_calls(monkeypatch, served.target.endpoints)
        return served

    return environment


def _emptied(request: pytest.FixtureRequest, server: str) -> Access:
    """Return the fixture `server`. It is emptied once for a test: another fixture may have filled it since."""
    served: Access = request.getfixturevalue(server)
    emptied = EMPTIED.setdefault(request.node, [])
    if served not in emptied:
        emptied.append(served)
        served.reset()
        left_open.end_after(request, served.target.endpoints)
    return served


def async_etcd(server: str = "etcd_server") -> Any:
    """Return a fixture that is an asynchronous client of the fixture `server`, which is empty when a test begins.

    It belongs to the event loop of the test, so pytest-asyncio or anyio must run the test.
    """

    async def client(request: pytest.FixtureRequest) -> AsyncIterator[AsyncClient]:
        opened = _emptied(request, server).async_client()
        try:
            yield opened
        finally:
            await opened.close()

    if find_spec("pytest_asyncio") is None:
        return pytest.fixture(client)  # anyio takes every asynchronous fixture of its tests
    return import_module("pytest_asyncio").fixture(client)


def etcd_cluster(
    size: int = 3,
    *,
    flags: Sequence[str] = (),
    tls: bool = False,
    root_password: str = "",
    scope: Scope = "function",
) -> Any:
    """Return a fixture that is an `EtcdCluster` with these settings."""

    @pytest.fixture(scope=scope)
    def cluster(request: pytest.FixtureRequest) -> Iterator[Access]:
        settings = {"size": size, "flags": flags, "tls": tls, "root_password": root_password}
        with _make(EtcdCluster, request, **settings) as started, logs_shown(request.config, started):
            yield started

    return cluster
