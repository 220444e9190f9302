"""What holds for all tests: a fresh build, seeded examples, the parts, and the mark `needs`."""

import gc
import os
import signal
from collections.abc import Iterator

import pytest
from hypothesis import HealthCheck, settings

from tests.support import parts
from tests.support.machine import need_binding, need_compiler, need_namespaces, need_program
from tools.compiled import Compiled

# By itself, pytest shows the values of a failed `assert` only in test files.
pytest.register_assert_rewrite(
    "tests.clients.commands",
    "tests.compat.discovery.tls_service",
    "tests.e2e.archives.reading",
    "tests.e2e.client.callers",
    "tests.e2e.client.endings",
    "tests.e2e.doctor.advice",
    "tests.e2e.doctor.reports",
    "tests.e2e.member.measuring",
    "tests.sim.steps",
    "tests.support.compat.etcd34",
    "tests.support.lent_dashboard",
    "tests.unit.api.traffic.audited",
    "tests.unit.server.membership.applied_log",
    "tests.unit.server.snapshot.sending",
    "tests.unit.state.apply.results",
    "tests.unit.transport.http1.in_memory",
)

# The same commit sees the same examples, unless ETCDKIT_NEW_EXAMPLES is set.
settings.register_profile(
    "etcdkit",
    deadline=None,
    derandomize=not os.environ.get("ETCDKIT_NEW_EXAMPLES"),
    suppress_health_check=[HealthCheck.too_slow],
)
settings.load_profile("etcdkit")


def pytest_addoption(parser: pytest.Parser) -> None:
    parts.add_option(parser)


def pytest_configure(config: pytest.Config) -> None:
    if Compiled().is_stale():
        raise pytest.UsageError(
            "compiled modules are older than their sources: `make dev` builds them anew, "
            "`ETCDKIT_PURE=1 make dev` takes them away"
        )
    if config.getoption("part"):
        config.pluginmanager.register(parts.Part(config))
    # A script that starts the tests with `&` makes them ignore these.
    for number in (signal.SIGINT, signal.SIGQUIT):
        stop_passing_on_ignored(number)


@pytest.hookimpl(wrapper=True)
def pytest_collection():
    """The collected tests stay until the end, so the garbage collector need not visit them more than once."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.collect()
        gc.freeze()
        gc.enable()


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    for mark in item.iter_markers("needs"):
        for what in mark.args:
            if what == "namespaces":
                need_namespaces()
            elif what == "binding":
                need_binding()
            elif what == "cc":
                need_compiler()
            else:
                need_program(what)


def stop_passing_on_ignored(number: signal.Signals) -> None:
    """Programs inherit an ignored signal, but not a handler. So ignore it with a handler."""
    if signal.getsignal(number) == signal.SIG_IGN:
        signal.signal(number, lambda *_: None)


@pytest.fixture(autouse=True)
def reset_shared_server(request: pytest.FixtureRequest) -> None:
    """Only the fixture `etcd` resets `etcd_server`, on which an earlier test may have enabled authentication."""
    if "etcd_server" in request.fixturenames:
        request.getfixturevalue("etcd")


@pytest.fixture(params=["nghttp2", "h2"])
def http2(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> str:
    """Run the test with each HTTP/2 implementation of the client. Not through the variable: members inherit it."""
    if request.param == "nghttp2":
        need_binding()
    monkeypatch.setattr("etcdkit.transport.http2.client.choose_implementation", lambda: request.param)
    return request.param


@pytest.fixture
def default_sighup() -> Iterator[None]:
    """Programs that the test starts get SIGHUP, even under `nohup`. Those of other tests stay protected."""
    before = signal.getsignal(signal.SIGHUP)
    stop_passing_on_ignored(signal.SIGHUP)
    yield
    signal.signal(signal.SIGHUP, before)
