"""Which keys below the name of a lock count as places."""

import pytest

from etcdkit.api.v3.lease_ids import LEASE_IDS
from etcdkit.client.aio.places import is_place
from etcdkit.pb.kv_pb2 import KeyValue


def overwritten(name):
    return KeyValue(key=b"lock/" + name, version=2)


@pytest.mark.parametrize("lease_id", [LEASE_IDS[0], LEASE_IDS[-1], 0x694D7B1C2A3F0E01])
def test_a_place_counts_after_it_has_lost_its_lease(lease_id):
    assert is_place(b"lock/", overwritten(b"%x" % lease_id))


def test_a_date_is_no_place():
    assert not is_place(b"lock/", overwritten(b"20270105120000"))
