from __future__ import annotations

import pytest

from benchmarks.member import DEBIAN_ETCD, Contender
from tests.clients.machine import need


@pytest.fixture(params=list(Contender))
def contender(request: pytest.FixtureRequest) -> Contender:
    if request.param is Contender.DEBIAN:
        need("etcd34", lambda: DEBIAN_ETCD if DEBIAN_ETCD.exists() else None)
    return request.param
