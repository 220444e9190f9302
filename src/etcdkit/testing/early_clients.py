"""Stops the clients that found their cluster in the environment before `etcd_env` replaced it.

Such a client, often made at import, points at the developer's own cluster. A test must not write there.
"""

import sys
from collections.abc import Sequence
from functools import partial
from typing import NoReturn

import pytest

from etcdkit.base.display.reprs import without_passwords
from etcdkit.base.errors import FAILED_PRECONDITION, EtcdError


def refuse_calls(monkeypatch: pytest.MonkeyPatch, endpoints: Sequence[str]) -> None:
    """For the time of the test, let each call of those clients raise, unless they have these endpoints."""
    for half in ("sync", "aio"):
        module = sys.modules.get(f"etcdkit.client.{half}.client")
        for reference in module.FROM_ENVIRONMENT.valuerefs() if module else ():
            client = reference()
            if client is not None and set(client.options.endpoints) != set(endpoints):
                for name in ("current", "watch"):
                    monkeypatch.setattr(client._connections, name, partial(_refuse, client.options.endpoints))


def _refuse(endpoints: tuple[str, ...], *arguments: object, **options: object) -> NoReturn:
    shown = ",".join(without_passwords(endpoints))
    # An EtcdError, which a mirror's background survives; its code keeps callers from trying again.
    raise EtcdError(
        f"this client was made before etcd_env set its variables, and would reach {shown}: "
        "make it during the test, not at import",
        FAILED_PRECONDITION,
    )
