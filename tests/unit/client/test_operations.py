"""The messages of conditions and operations."""

import pytest

from etcdkit.client.operations import create, delete, exists, get, missing, mod, put, value
from etcdkit.client.space import Space
from etcdkit.pb import rpc_pb2 as rpc

SPACE = Space("n/")


def test_conditions() -> None:
    built = (mod("a") > 7).build(SPACE)
    assert built == rpc.Compare(key=b"n/a", target=rpc.Compare.MOD, result=rpc.Compare.GREATER, mod_revision=7)
    assert (value("a") != "x").build(SPACE).value == b"x"
    assert (create("a") < 3).build(SPACE).result == rpc.Compare.LESS
    assert exists("a").build(SPACE).result == rpc.Compare.GREATER
    assert missing("a").build(SPACE).result == rpc.Compare.EQUAL


def test_a_condition_is_no_truth_value() -> None:
    with pytest.raises(TypeError, match="pass it to when"):
        bool(mod("a") == 7)


def test_operations() -> None:
    assert put("a", "1", lease=5).build(SPACE) == rpc.PutRequest(key=b"n/a", value=b"1", lease=5)
    assert get(prefix="a").build(SPACE) == rpc.RangeRequest(key=b"n/a", range_end=b"n/b")
    assert delete("a").build(SPACE) == rpc.DeleteRangeRequest(key=b"n/a")
