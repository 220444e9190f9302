"""The field reader, and the decoders on it, against the protobuf library."""

import pytest
from google.protobuf.message import DecodeError
from hypothesis import given
from hypothesis import strategies as st

from etcdkit.base.varint import encode_varint
from etcdkit.pb import raft_internal_pb2, raft_pb2
from etcdkit.pb.field_reader import FieldReader
from etcdkit.pb.raft_values import Entry, Message
from etcdkit.state.request import proposal as kinds
from etcdkit.state.request.proposal import decode_entry_data

NUMBERS = st.sampled_from([0, 1, 2, 3, 7, 23, 24, 127, 128, 1 << 62 | 99, 1 << 63 | 99, (1 << 64) - 1])


def varint_field(number, value):
    return encode_varint(number << 3) + encode_varint(value)


def bytes_field(number, content):
    return encode_varint(number << 3 | 2) + encode_varint(len(content)) + content


def messages_of(*fields):
    """Any order, any repetition, and unknown fields of each wire type between them."""
    unknown = st.sampled_from([b"\x78\x01", b"\x79" + bytes(8), b"\x7a\x01x", b"\x7b\x08\x05\x7c", b"\x7d" + bytes(4)])
    return st.lists(st.one_of(unknown, *fields), max_size=12).map(b"".join)


def varints(*numbers):
    return st.builds(varint_field, st.sampled_from(numbers), NUMBERS)


def contents(number, content):
    return st.builds(bytes_field, st.just(number), content)


TEXTS = st.binary(max_size=3)
ENTRIES = messages_of(varints(1, 2, 3, 4), contents(4, TEXTS), contents(2, TEXTS))
MESSAGES = messages_of(varints(1, 2, 3, 4, 5, 6, 7, 8, 10, 11, 12), contents(7, ENTRIES), contents(12, TEXTS))
HEADERS = messages_of(varints(1, 2, 3), contents(2, TEXTS))
PUTS = messages_of(contents(1, TEXTS), contents(2, TEXTS))
LOGGED = messages_of(varints(1), contents(100, HEADERS), contents(kinds.PUT, PUTS), contents(kinds.DELETE_RANGE, PUTS))


@given(ENTRIES)
def test_an_entry_is_read_as_by_the_library(data):
    assert Entry.decode(data) == Entry.from_pb(raft_pb2.Entry.FromString(data))


@given(MESSAGES)
def test_a_message_is_read_as_by_the_library(data):
    decoded, expected = Message.decode(data), Message.from_pb(raft_pb2.Message.FromString(data))
    decoded.snapshot = None

    assert decoded.to_pb() == expected.to_pb()


@given(LOGGED, st.sampled_from([kinds.PUT, kinds.DELETE_RANGE]))
def test_a_logged_request_is_read_as_by_the_library(data, kind):
    data += bytes_field(kind, b"")
    proposal, expected = decode_entry_data(data), raft_internal_pb2.InternalRaftRequest.FromString(data)
    field, request = next(each for each in expected.ListFields() if each[0].number != 1)
    header = expected.header

    assert (proposal.kind, proposal.request) == (field.number, request)
    assert proposal.request_id == (header.ID or expected.ID)
    assert proposal.auth_info.revision == header.auth_revision
    assert proposal.auth_info.username == (header.username if header.auth_revision else b"")


@pytest.mark.parametrize(
    "garbage",
    [
        b"\x08",
        b"\x08\x80",
        b"\x00\x00",
        b"\x0a\x02x",
        b"\x09" + bytes(7),
        b"\x0d\x00",
        b"\x0b",
        b"\x0c",
        b"\x0e",
        b"\x0f",
    ],
)
def test_garbage_is_refused_also_if_other_bytes_follow_its_message(garbage):
    with pytest.raises(DecodeError):
        FieldReader(garbage + bytes(20), 0, len(garbage)).read()
