"""Empty directories, and the remains of removed users, are no content."""

import pytest

from etcdkit.state.v2store import V2Store
from etcdkit.state.v2store.user_content import has_user_content


@pytest.mark.parametrize(
    ("path", "expected"),
    [("/0/version", False), ("/2/enabled", False), ("/1/key", True), ("/2/users/root", True), ("/7/x", True)],
)
def test_what_counts(path: str, expected: bool) -> None:
    store = V2Store()
    assert not has_user_content(store)
    store.create(path, "v")
    assert has_user_content(store) == expected
