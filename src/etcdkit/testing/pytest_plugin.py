"""The pytest plugin: a real etcd as a fixture (docs/develop/testing.md).

    etcd_server     a running etcd, one for all tests of a process
    etcd            a client of it; keys, leases, users and roles of earlier tests are gone
    async_etcd      the same with the asynchronous client
    etcd_env        points a plain `Client()` of the code under test at the server
    etcd_cluster    three members of its own for each test that uses it

`factories` makes more of them. pytest imports this module in each run, so it must be cheap: etcd itself is imported by
the first fixture that is used.

Between tests
  * After an alarm, or if half of the quota is used, the store is compacted and defragmented.
  * v2 keys are removed only on members that the plugin has started. Hidden top-level keys (`/_name`) stay, because they
    cannot be listed.
  * Each request of a set-up or clean-up may take 30 s. The tests' clients keep the default timeout, so that tests of
    failures end quickly.
"""

import sys
from collections.abc import Generator, Sequence
from importlib.machinery import ModuleSpec, PathFinder
from types import ModuleType
from typing import Any

import pytest

from etcdkit.testing import factories, failure_log, left_open


class _AsTheyAre:
    """Finds the modules of etcdkit before pytest does.

    pytest compiles all modules of a distribution with a plugin itself, to explain their assertions. That is for helpers
    of tests; here it would make each import slower, and each assertion in the client.
    """

    @staticmethod
    def find_spec(name: str, path: Sequence[str] | None, target: ModuleType | None = None) -> ModuleSpec | None:
        return PathFinder.find_spec(name, path, target) if name.startswith("etcdkit.") else None


sys.meta_path.insert(0, _AsTheyAre)

etcd_server = factories.etcd_server()
etcd = factories.etcd()
async_etcd = factories.async_etcd()
etcd_env = factories.etcd_env()
etcd_cluster = factories.etcd_cluster()


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    """Note where the members' logs of this test begin."""
    failure_log.note_begin(item)


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, Any]:
    """Show the members' logs with a failure."""
    report = (yield).get_result()
    if report.failed:
        failure_log.add_logs(item, report)


@pytest.hookimpl(hookwrapper=True)
def pytest_fixture_setup(request: pytest.FixtureRequest) -> Generator[None, Any]:
    """Note the registrations that must outlive the test."""
    earlier = left_open.list_open()
    yield
    if request.scope != "function":
        left_open.of_wider_fixtures.update(left_open.list_open() - earlier)


def pytest_report_header(config: pytest.Config) -> str:
    """Say which etcd the tests get."""
    program = factories.describe_program(config)
    if config.getoption(factories.ENDPOINTS_OPTION):  # not shown: they may contain a password
        return f"etcd: the one at {factories.ENDPOINTS_OPTION}; for fixtures with their own members: {program}"
    return f"etcd: {program}"


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add the options of `pytest --help`."""
    group = parser.getgroup("etcd", "tests with etcd")
    group.addoption(
        factories.EXECUTABLE_OPTION,
        metavar="PATH",
        default="",
        help="run the tests on this program, such as upstream etcd, instead of etcdkit's",
    )
    group.addoption(
        factories.ENDPOINTS_OPTION,
        metavar="HOST:PORT,...",
        default="",
        help="use a running etcd, which must be empty: tests delete all that it holds",
    )
