from typing import Any

import pytest

from etcdkit.api.dashboard.fields import Fields, parse_fields
from etcdkit.base.errors import EtcdError


def test_each_kind_of_field() -> None:
    fields = parse_fields(b'{"key": "AP8=", "limit": 500, "lease": "ff", "all": true, "pairs": [{"key": "YQ=="}]}')

    assert fields.data("key") == b"\x00\xff"
    assert fields.number("limit", most=200) == 200
    assert fields.id("lease") == 255
    assert fields.flag("all")
    assert [pair.data("key") for pair in fields.items("pairs", most=1)] == [b"a"]


def test_missing_fields_have_defaults() -> None:
    fields = parse_fields(b"")

    assert (fields.data("x"), fields.text("x"), fields.number("x", 7), fields.id("x")) == (b"", "", 7, 0)
    assert not fields.flag("x") and not fields.items("x", most=1)


@pytest.mark.parametrize("body", [b"[]", b"{", b"\xff", b"[" * 100_000])
def test_what_is_no_object_is_refused(body: bytes) -> None:
    with pytest.raises(EtcdError, match="not a JSON object"):
        parse_fields(body)


@pytest.mark.parametrize(
    ("kind", "value"),
    [
        ("data", "a"),
        ("data", 1),
        ("text", 1),
        ("text", "\ud800"),
        ("number", "1"),
        ("number", -1),
        ("number", True),
        ("number", 1 << 63),
        ("id", "x"),
        ("id", "-1"),
        ("flag", 1),
    ],
)
def test_a_field_of_another_kind_is_refused(kind: str, value: Any) -> None:
    with pytest.raises(EtcdError, match="the field name must be"):
        getattr(Fields({"name": value}), kind)("name")


def test_a_list_has_a_limit() -> None:
    with pytest.raises(EtcdError, match="at most 1"):
        Fields({"pairs": [{}, {}]}).items("pairs", most=1)
