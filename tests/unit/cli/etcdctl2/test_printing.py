"""The three forms in which answers about keys are printed."""

import pytest

from tests.unit.cli.etcdctl2.fake_member import Outcome, answer, etcdctl2, member_with

OLD = {"key": "/x", "value": "<old>", "createdIndex": 2, "modifiedIndex": 3}
NEW = {**OLD, "value": "new", "modifiedIndex": 4, "expiration": "2030-01-01T00:00:00Z", "ttl": 9}
JSON_OLD = '{"key":"/x","value":"\\u003cold\\u003e","nodes":null,"createdIndex":2,"modifiedIndex":3}'
JSON_NEW = (
    '{"key":"/x","value":"new","nodes":null,"createdIndex":2,"modifiedIndex":4,'
    '"expiration":"2030-01-01T00:00:00Z","ttl":9}'
)


@pytest.mark.parametrize(
    ("form", "outcome"),
    [
        ("simple", Outcome(0, "new\n")),
        (
            "extended",
            Outcome(
                0, "Key: /x\nCreated-Index: 2\nModified-Index: 4\nPrevNode.Value: <old>\nTTL: 9\nIndex: 7\n\nnew\n"
            ),
        ),
        ("json", Outcome(0, f'{{"action":"set","node":{JSON_NEW},"prevNode":{JSON_OLD}}}\n')),
        ("table", Outcome(0, "", "Unsupported output format: table\n")),
    ],
)
def test_a_written_key(form: str, outcome: Outcome) -> None:
    with member_with(answer({"action": "set", "node": NEW, "prevNode": OLD}, X_Etcd_Index="7")) as member:
        assert etcdctl2(member.url, "-o", form, "set", "x", "new") == outcome


def test_a_removed_key_shows_what_it_was() -> None:
    with member_with(answer({"action": "delete", "node": NEW, "prevNode": OLD})) as member:
        assert etcdctl2(member.url, "rm", "x").out == "PrevNode.Value: <old>\n"
