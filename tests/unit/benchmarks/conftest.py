from __future__ import annotations

import pytest

from benchmarks.member import DEBIAN_ETCD, WITH_DEFAULTS, Contender
from tests.clients.machine import need


@pytest.fixture(params=WITH_DEFAULTS)
def contender(request: pytest.FixtureRequest) -> Contender:
    if request.param is Contender.DEBIAN:
        need("etcd34", lambda: DEBIAN_ETCD if DEBIAN_ETCD.exists() else None)
    return request.param
