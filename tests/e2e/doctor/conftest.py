import pytest

from tests.support.machine import need_binding


@pytest.fixture(scope="module", autouse=True)
def binding():
    """These tests wait until doctor finds nothing else, and a member on h2 is always a finding."""
    need_binding()
