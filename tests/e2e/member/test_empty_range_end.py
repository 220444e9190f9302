"""A `range_end` that is present but empty means one key, for the permission check and for the operation alike.

Upstream's members before 3.5.37, 3.6.18 and 3.7.5 check one key, and then read all later keys.
"""

import json
import urllib.request
from contextlib import closing

import pytest

from etcdkit.pb import rpc_pb2 as pb
from tests.support.compat.auth_matrix import CHEAP, WORLD_KEYS, get, put, set_up
from tests.support.compat.auth_operations import Player, Step
from tests.support.compat.both import path_of
from tests.support.compat.encodings import field
from tests.support.harness import start_etcd
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS

pytestmark = pytest.mark.slow

# The user `both` may read and write [a, c). A protobuf library would leave the empty field out.
ONLY_B = field(1, b"b") + field(2, b"")
RANGE, DELETE, NESTED = 1, 3, 4  # the fields of an operation


@pytest.fixture(scope="module")
def member(tmp_path_factory):
    with start_etcd(tmp_path_factory.mktemp("member"), binary=ours_binary("etcd"), flags=CHEAP) as member:
        yield member


@pytest.fixture(scope="module")
def users(member):
    with closing(Player(member.endpoint)) as player:
        set_up(player)
        yield player


@pytest.fixture
def player(users):
    for key in WORLD_KEYS:
        assert users.play(Step(b"root", "KV/Put", put(key))).code == 0
    return users


def call(player, method, message):
    return player.channel.unary(path_of(method), message, PATIENCE_SECONDS, player.metadata(b"both"))


def read_first(player, method, message):
    stream = player.channel.stream(path_of(method), player.metadata(b"both"))
    stream.write(message)
    stream.finish_writing()
    first = stream.read(PATIENCE_SECONDS)
    stream.cancel()
    return first


def post(member, player, path, request):
    headers = {"Authorization": player.tokens[b"both"].decode()}
    asked = urllib.request.Request(member.client_url + path, json.dumps(request).encode(), headers)
    with urllib.request.urlopen(asked, timeout=PATIENCE_SECONDS) as response:
        return json.load(response)


def txn(kind, request):
    return field(2, field(kind, request))


def keys_of(response):
    return [kv.key for kv in response.kvs]


def missing_keys(player):
    seen = player.play(Step(b"root", "KV/Range", get(b"\0", b"\0")))
    return sorted(set(WORLD_KEYS) - set(keys_of(pb.RangeResponse.FromString(seen.answer))))


def test_a_range_reads_one_key(player):
    assert keys_of(pb.RangeResponse.FromString(call(player, "KV/Range", ONLY_B))) == [b"b"]


def test_a_streamed_range_reads_one_key(player):
    first = pb.RangeStreamResponse.FromString(read_first(player, "KV/RangeStream", ONLY_B))
    assert keys_of(first.range_response) == [b"b"]


def test_a_transaction_reads_one_key(player):
    response = pb.TxnResponse.FromString(call(player, "KV/Txn", txn(RANGE, ONLY_B)))
    assert keys_of(response.responses[0].response_range) == [b"b"]


def test_a_comparison_sees_one_key(player):
    assert player.play(Step(b"root", "KV/Put", pb.PutRequest(key=b"x", value=b"secret"))).code == 0
    compare = pb.Compare(target=pb.Compare.VALUE, key=b"b", value=b"v").SerializeToString() + field(64, b"")

    assert pb.TxnResponse.FromString(call(player, "KV/Txn", field(1, compare))).succeeded


def test_a_watch_sees_one_key(player):
    stream = player.channel.stream(path_of("Watch/Watch"), player.metadata(b"both"))
    stream.write(field(1, ONLY_B))
    assert pb.WatchResponse.FromString(stream.read(PATIENCE_SECONDS)).created
    for key in (b"x", b"b"):
        assert player.play(Step(b"root", "KV/Put", put(key))).code == 0
    events = pb.WatchResponse.FromString(stream.read(PATIENCE_SECONDS)).events
    stream.cancel()

    assert [event.kv.key for event in events] == [b"b"]


@pytest.mark.parametrize(
    ("method", "message"),
    [("KV/DeleteRange", ONLY_B), ("KV/Txn", txn(DELETE, ONLY_B)), ("KV/Txn", txn(NESTED, txn(DELETE, ONLY_B)))],
    ids=["alone", "in a transaction", "nested"],
)
def test_a_deletion_takes_one_key(player, method, message):
    call(player, method, message)

    assert missing_keys(player) == [b"b"]


def test_the_gateway_reads_and_deletes_one_key(member, player):
    only_b = {"key": "Yg==", "range_end": ""}

    assert [kv["key"] for kv in post(member, player, "/v3/kv/range", only_b)["kvs"]] == ["Yg=="]
    post(member, player, "/v3/kv/deleterange", only_b)
    assert missing_keys(player) == [b"b"]
