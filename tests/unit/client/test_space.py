"""Namespaces, ranges and conversions."""

import pytest

from etcdkit.client.space import Space
from etcdkit.pb.kv_pb2 import Event, KeyValue

SHOP = Space("shop/")


def test_a_namespace_is_put_before_all_keys() -> None:
    assert SHOP.key("a") == SHOP.key(b"a") == b"shop/a"
    assert SHOP.prefix("") == (b"shop/", b"shop0")
    assert Space().prefix("") == (b"\0", b"\0")


def test_a_call_takes_a_key_or_a_prefix() -> None:
    assert SHOP.key_or_prefix("a", None) == (b"shop/a", b"")
    assert SHOP.key_or_prefix(None, "a") == (b"shop/a", b"shop/b")
    for key, prefix in ((None, None), ("a", "a")):
        with pytest.raises(ValueError, match="either a key or a prefix"):
            SHOP.key_or_prefix(key, prefix)


def test_a_permission_takes_more_ranges() -> None:
    assert SHOP.key_range("a", "", None, None) == (b"shop/a", b"")
    assert SHOP.key_range("a", "c", None, None) == (b"shop/a", b"shop/c")
    assert SHOP.key_range(None, "", "a", None) == (b"shop/a", b"shop/b")
    assert SHOP.key_range(None, "", None, "a") == SHOP.key_range("a", b"\0", None, None) == (b"shop/a", b"shop0")
    assert Space().key_range(None, "", None, "a") == (b"a", b"\0")
    assert Space().key_range(None, "", None, "") == Space().key_range(None, "", "", None) == (b"\0", b"\0")
    for wrong in ((None, "", None, None), ("a", "", "a", None), ("a", "", None, "a"), (None, "c", "a", None)):
        with pytest.raises(ValueError):
            SHOP.key_range(*wrong)


def test_what_comes_back_lacks_the_namespace() -> None:
    kv = KeyValue(key=b"shop/a", value=b"1", version=1)
    event, deletion = SHOP.events([Event(type=Event.PUT, kv=kv, prev_kv=kv), Event(type=Event.DELETE, kv=kv)])
    assert (event.kv.name, event.is_create, event.is_delete) == ("a", True, False)
    assert event.previous == event.kv
    assert (deletion.is_delete, deletion.previous) == (True, None)


@pytest.mark.parametrize(("space", "key"), [(SHOP, b"a"), (Space(), b"shop/a")])
def test_each_field_keeps_its_place(space: Space, key: bytes) -> None:
    fields = {"value": b"1", "create_revision": 2, "mod_revision": 3, "version": 4, "lease": 5}
    assert space.kv(KeyValue(key=b"shop/a", **fields))._asdict() == {"key": key, **fields}
