import pytest

from etcdkit.api.ops.host_name import host_name


@pytest.mark.parametrize(
    ("host", "name"),
    [("a:2379", "a"), ("a", "a"), ("[::1]:2379", "::1"), ("[::1]", "::1"), ("127.0.0.1", "127.0.0.1"), ("", "")],
)
def test_the_port_is_left_out(host: str, name: str) -> None:
    assert host_name(host) == name
