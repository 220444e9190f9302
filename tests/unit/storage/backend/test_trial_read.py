"""The read after a crash stays quiet on a healthy store that is old."""

import tarfile

import pytest

from etcdkit.storage.backend.damage import StoreDamaged
from etcdkit.storage.backend.trial_read import read_in_child
from tests.support.reference import REPOSITORY
from tests.support.storage.stored import change_in_place

pytestmark = pytest.mark.slow(order=5)


def test_an_aged_store_is_accepted_until_it_is_corrupt(tmp_path):
    store = tmp_path / "db"
    with tarfile.open(REPOSITORY / "tests/released/etcdkit-0.4.0.tar.xz") as archive:
        store.write_bytes(archive.extractfile("./aged.etcd/member/store/00000001/data.mdb").read())

    read_in_child(store)

    change_in_place(store, b"root", b"ROOT")
    with pytest.raises(StoreDamaged, match="in the bucket auth"):
        read_in_child(store)
