"""Ends the registrations, schedules and workers that a test leaves open: each would write again in the next test."""

import sys
from collections.abc import Sequence
from typing import Any
from weakref import WeakSet

import pytest

# Those of fixtures that outlive a test. With `getfixturevalue`, such a fixture begins in the middle of one.
of_wider_fixtures: WeakSet[Any] = WeakSet()


def list_open() -> set[Any]:
    """Import nothing: this also runs in projects that do not use etcd."""
    modules = [
        sys.modules.get(f"etcdkit.client.{half}.{name}")
        for half in ("sync", "aio")
        for name in ("registration", "schedule", "job_worker")
    ]
    tables = [getattr(module, "OPEN", None) for module in modules]
    return {reference() for table in tables if table for reference in table.valuerefs()} - {None}


def end_after(request: pytest.FixtureRequest, endpoints: Sequence[str]) -> None:
    """After the test, end those that it has begun at these endpoints."""

    def end() -> None:
        for registration in list_open().difference(earlier, of_wider_fixtures):
            if _ports(endpoints) & _ports(registration._client.options.endpoints):
                registration._abandon()

    earlier = list_open()
    request.addfinalizer(end)


def _ports(endpoints: Sequence[str]) -> set[str]:
    """They identify a server for tests, which a client may name with or without a scheme, or as localhost."""
    return {endpoint.rstrip("/").rpartition(":")[2] for endpoint in endpoints}
