"""The server of the tests of watches."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.unit.api.v3.watch_server import Server


@pytest.fixture
def server(tmp_path: Path, request) -> Iterator[Server]:
    made = Server(tmp_path, **getattr(request, "param", {}))
    yield made
    made.watches.check_invariants()
    made.backend.close()
