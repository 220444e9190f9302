"""A member gives up a page that its client would refuse, instead of building all of it."""

import io
import re

import pytest

from etcdkit import Client, admin, put
from etcdkit.base.errors import EtcdError
from etcdkit.client.keys.prefix import ValueReader
from etcdkit.client.rpc import method
from etcdkit.client.rpc.request import range_request
from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.pb.rpc_table import PAGE_BYTES_FIELD
from etcdkit.testing import EtcdServer
from tests.support.patience import PATIENCE_SECONDS

pytestmark = pytest.mark.slow(order=4)

SMALL_KEYS, LARGE_KEYS, LARGE_BYTES = 530, 40, 500_000


@pytest.fixture(scope="module")
def client():
    with EtcdServer() as server, Client(server.endpoint, timeout=PATIENCE_SECONDS) as client:
        for folder in range(SMALL_KEYS // 10):
            client.txn().then(*(put(f"/a/{folder:02}/{number}", "") for number in range(10))).commit()
        for number in range(LARGE_KEYS):
            client.put(f"/a/large/{number:02}", bytes(LARGE_BYTES))
        yield client


def read_large(client, bytes_max, limit):
    """The values are new: those in the member's cache cost no memory, and may pass the limit."""
    for number in range(limit):
        client.put(f"/b/{number}", bytes(LARGE_BYTES))
    target = method.method_of("KV/Range", rpc.RangeResponse)
    target.metadata = ((PAGE_BYTES_FIELD, bytes_max),)
    return client.rpc.call(target, range_request(b"/b/", prefix=True, limit=limit)).kvs


def test_an_export_of_large_values_after_small_folders_costs_the_member_one_page(client, monkeypatch):
    refusals, recover = [], ValueReader.recover
    monkeypatch.setattr(ValueReader, "recover", lambda self, error: recover(self, error) or refusals.append(error.text))

    assert admin.export_keys(client, io.BytesIO(), "/a/").keys == SMALL_KEYS + LARGE_KEYS

    [refusal] = refusals
    built_bytes = int(re.search(r"trying to send message larger than max \((\d+)", refusal)[1])
    assert built_bytes < method.PAGE_BYTES_MAX + 3 * LARGE_BYTES


def test_only_pages_above_the_size_are_refused(client):
    assert len(read_large(client, b"%d" % (11 * LARGE_BYTES), 10)) == 10
    with pytest.raises(EtcdError, match="larger than max"):
        read_large(client, b"%d" % (5 * LARGE_BYTES), 10)
    assert len(read_large(client, b"1", 1)) == 1, "no page could be shorter"


@pytest.mark.parametrize("text", [b"", b"0", b"-1", b"1 kB", b"9" * 5000], ids=lambda text: text[:5].decode())
def test_a_field_that_is_no_size_is_ignored(client, text):
    assert len(read_large(client, text, 10)) == 10
