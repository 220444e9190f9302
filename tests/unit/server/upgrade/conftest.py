import shutil

import pytest

from etcdkit.server.datadir.layout import DataDir
from tests.released.archives import Archives
from tests.support.server.members import shorten_logs

RELEASES = ("0.3.0", "0.4.0")


@pytest.fixture(scope="module")
def released(tmp_path_factory):
    folder = tmp_path_factory.mktemp("released")
    for release in RELEASES:
        stopped = Archives(folder).copy(f"etcdkit-{release}", folder, "stopped.etcd")
        shorten_logs(stopped.rename(folder / release))
    return folder


@pytest.fixture(params=RELEASES)
def old(request, released, tmp_path):
    """The data directory of a release before 0.5, at the place where `serve(tmp_path)` runs a member."""
    return DataDir(shutil.copytree(released / request.param, tmp_path / "data"))
