"""What the client returns."""

import pytest

from etcdkit.client.values import Event, KeyValue


def test_keys_and_values_are_bytes_and_can_be_read_as_text() -> None:
    found = KeyValue("é".encode(), b"\xff", 1, 2, 3, 0)
    assert found.name == "é"
    with pytest.raises(UnicodeDecodeError):
        _ = found.text


def test_only_the_first_write_of_a_key_creates_it() -> None:
    first, second = KeyValue(b"a", b"", 1, 1, 1, 0), KeyValue(b"a", b"", 1, 2, 2, 0)
    assert [Event(kv, False, None).is_create for kv in (first, second)] == [True, False]
    assert not Event(first, True, None).is_create
