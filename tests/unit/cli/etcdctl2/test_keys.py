"""Requests below /v2/keys, and what their answers say."""

from math import inf

import pytest

from etcdkit.cli.etcdctl2.client import ClientError
from etcdkit.cli.etcdctl2.keys import EMPTY_BODY, INVALID_JSON, EventPoller, Keys, clean_path
from tests.unit.cli.etcdctl2.fake_member import answer, client, member_with


def node(key: str = "/x", index: int = 3) -> dict[str, object]:
    return {"action": "set", "node": {"key": key, "value": "v", "createdIndex": 2, "modifiedIndex": index}}


@pytest.mark.parametrize(
    ("path", "clean"), [("", "/"), ("a", "/a"), ("//a//b/", "/a/b/"), ("/a/../../b/.", "/b"), ("/", "/"), ("//", "/")]
)
def test_paths_are_cleaned(path: str, clean: str) -> None:
    assert clean_path(path) == clean


def test_only_what_is_wanted_is_sent() -> None:
    with member_with(*[answer(node())] * 5) as member:
        keys = Keys(client(member.url))
        keys.put("x", inf, value="a b&é", ttl=5, prev_index=7)
        keys.put("x/", inf, value=None, ttl=0, prev_exist="false")
        keys.post("/x", "v", inf, ttl=0)
        keys.delete("x", inf)
        keys.delete("x", inf, is_dir=True, recursive=True, prev_value="1", prev_index=2)
    assert member.requests == [
        "PUT /v2/keys/x?prevIndex=7 ttl=5&value=a+b%26%C3%A9",
        "PUT /v2/keys/x/?dir=true&prevExist=false",
        "POST /v2/keys/x value=v",
        "DELETE /v2/keys/x",
        "DELETE /v2/keys/x?dir=true&prevIndex=2&prevValue=1&recursive=true",
    ]


def test_an_event_is_read_with_the_clusters_index() -> None:
    record = {**node(), "prevNode": {"key": "/x", "dir": True, "nodes": [{"key": "/x/y"}]}}
    with member_with(answer(record, X_Etcd_Index="9")) as member:
        event = Keys(client(member.url)).get("x", inf, is_sorted=False, quorum=True)
    assert member.requests == ["GET /v2/keys/x?quorum=true&recursive=false&sorted=false"]
    assert (event.action, event.node.value, event.node.modified_index, event.cluster_index) == ("set", "v", 3, 9)
    assert event.prev_node is not None and event.prev_node.nodes is not None
    assert event.prev_node.nodes[0].key == "/x/y"


def test_a_watcher_goes_on_behind_the_last_event() -> None:
    with member_with(answer(node(index=6)), answer(b""), answer(node(index=8))) as member:
        watcher = EventPoller(Keys(client(member.url)), "/x", after_index=5, recursive=True)
        assert [watcher.wait_next().node.modified_index for _ in range(2)] == [6, 8]
    indexes = [request.partition("waitIndex=")[2] for request in member.requests]
    assert indexes == ["6", "7", "7"]


@pytest.mark.parametrize(
    ("given", "text"),
    [
        (answer(b""), EMPTY_BODY),
        (answer(b"404 page not found", 404), INVALID_JSON),
        (answer({}), INVALID_JSON),
        (answer({"node": []}), INVALID_JSON),
        (
            answer({"errorCode": 100, "message": "Key not found", "cause": "/x", "index": 4}, 404),
            "100: Key not found (/x) [4]",
        ),
    ],
)
def test_failures(given: bytes, text: str) -> None:
    with member_with(given) as member, pytest.raises(ClientError) as error:
        Keys(client(member.url)).get("x", inf, is_sorted=False, quorum=False)
    assert str(error.value) == text
