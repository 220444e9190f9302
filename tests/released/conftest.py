import pytest

from tests.released.archives import Archives


@pytest.fixture(scope="module")
def archives(tmp_path_factory):
    return Archives(tmp_path_factory.mktemp("released"))
