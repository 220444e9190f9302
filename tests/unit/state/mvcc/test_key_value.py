"""KeyValue as bytes equals what protobuf writes."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from etcdkit.base.invariant import StorageError
from etcdkit.pb.kv_pb2 import KeyValue
from etcdkit.pb.rpc_pb2 import RangeResponse
from etcdkit.state.mvcc import key_value
from etcdkit.state.mvcc.key_history import PUT, pack_record
from etcdkit.state.mvcc.key_state import parse_state
from etcdkit.state.mvcc.tags import RANGE_KVS

revisions = st.one_of(st.integers(1, 300), st.integers(16_380, 16_390), st.integers(268_435_450, 1 << 62))
sizes = st.sampled_from([0, 1, 127, 128, 255, 256, 4095, 4096, 16_383, 20_000])


@given(revisions, revisions, revisions, sizes, sizes, st.sampled_from([0, 1, 1 << 62, -1]))
def test_encoding_equals_protobufs(
    created: int, modified: int, version: int, key_size: int, value_size: int, lease_id: int
) -> None:
    key, value = b"k" * key_size, b"v" * value_size
    expected = KeyValue(
        key=key, create_revision=created, mod_revision=modified, version=version, value=value, lease=lease_id
    )

    stored = key_value.encode_key_value(key, created, modified, version, value, lease_id)

    assert key_size == 0 or stored == expected.SerializeToString()
    assert KeyValue.FromString(stored) == expected
    assert key_value.key_of(stored) == key
    assert key_value.creation_of(stored) == created
    assert key_value.describe(stored) == (key, created, version, lease_id)


def test_a_description_skips_the_fields_of_a_later_version():
    stored = KeyValue(key=b"k", create_revision=2, version=3, lease=4).SerializeToString()

    assert key_value.describe(b"\x38\x01" + stored + b"\x82\x01\x02\x0a\x00") == (b"k", 2, 3, 4)


@given(st.integers(0, 14), st.binary(max_size=2), st.integers(0, 14))
def test_a_description_of_changed_bytes_is_protobufs_or_an_error(start, inserted, end):
    whole = KeyValue(key=b"key", create_revision=2, mod_revision=3, version=2, lease=300).SerializeToString()
    stored = whole[:start] + inserted + whole[end:]
    try:
        found = key_value.describe(stored)
    except ValueError:
        assert stored != whole
    else:
        kv = KeyValue.FromString(stored)
        assert found == (kv.key, kv.create_revision, kv.version, kv.lease)


@given(sizes, revisions)
def test_a_deletion_in_store_and_as_event(key_size: int, revision: int) -> None:
    key = b"k" * key_size
    stored = key_value.encode_tombstone(key)

    assert stored == KeyValue(key=key).SerializeToString()
    assert key_value.delete_event(stored, revision) == KeyValue(key=key, mod_revision=revision).SerializeToString()


@pytest.mark.parametrize("value_size", [0, 10, 20_000])
def test_joined_and_without_values(value_size: int) -> None:
    kv = KeyValue(key=b"k", create_revision=2, mod_revision=3, version=2, value=b"v" * value_size, lease=7)
    stored = kv.SerializeToString()

    pieces: list[bytes] = []
    key_value.add_kvs(pieces, RANGE_KVS, [stored, stored])
    assert RangeResponse.FromString(b"".join(pieces)) == RangeResponse(kvs=[kv, kv])
    assert key_value.value_of(stored) == kv.value
    kv.ClearField("value")
    assert parse_state(pack_record(3, PUT, 0), stored, False).encode() == kv.SerializeToString()


@pytest.mark.parametrize("stored", [b"\x12\x01a", b"\x0a\xff"])
def test_what_is_no_key_value_is_refused(stored: bytes) -> None:
    with pytest.raises(StorageError):
        key_value.key_of(stored)
