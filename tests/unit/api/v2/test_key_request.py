import pytest

from etcdkit.api.v2.key_request import parse_key_request
from etcdkit.state.v2store import V2Error
from etcdkit.state.v2store.requests import RequestV2
from etcdkit.transport.http1.plain import HttpRequest

NOW = 1_800_000_000_000_000_000


def parse(method: str, query: bytes, path: str = "/v2/keys/a") -> RequestV2:
    return parse_key_request(HttpRequest(method=method, path=path, query=query), lambda: NOW)[0]


def test_parameters() -> None:
    request = parse("PUT", b"value=x&ttl=5&prevExist=false&dir=1&prevIndex=7")

    assert (request.method, request.path, request.value, request.is_dir) == ("PUT", "/1/a", "x", True)
    assert (request.expire_ns, request.prev_exist, request.prev_index) == (NOW + 5 * 10**9, False, 7)
    assert request.refresh is None and parse("PUT", b"value=x").prev_exist is None


def test_nothing_leaves_the_namespace_of_keys() -> None:
    assert parse("GET", b"", "/v2/keys/../../0/members").path == "/1/0/members"
    assert parse("GET", b"", "/v2/keys").path == "/1"


@pytest.mark.parametrize(
    ("query", "code"),
    [
        (b"prevIndex=x", 203),
        (b"waitIndex=18446744073709551616", 203),
        (b"recursive=yes", 209),
        (b"wait=true", 209),
        (b"prevValue=", 201),
        (b"ttl=-1", 202),
        (b"refresh=true&value=x&ttl=1", 211),
        (b"refresh=true", 212),
        (b"a=%zz", 210),
    ],
)
def test_wrong_parameters(query: bytes, code: int) -> None:
    with pytest.raises(V2Error) as found:
        parse("PUT", query)

    assert found.value.code == code
