"""Peer URLs and which of them is tried."""

import pytest

from etcdkit.base.go.urls import UrlError
from etcdkit.transport.peer.urls import UrlPicker, parse_peer_url


@pytest.mark.parametrize(
    ("text", "address"),
    [
        ("http://10.0.0.1:2380", "10.0.0.1:2380"),
        ("https://[::1]:2380", "[::1]:2380"),
        ("unix://m1:0", "m1:0"),
        ("unixs:///run/etcd.sock", "/run/etcd.sock"),
    ],
)
def test_good_urls(text: str, address: str) -> None:
    url = parse_peer_url(text)
    assert url.address == address and f"{url.scheme}://{address}" == text


@pytest.mark.parametrize(
    "text",
    [
        "",
        "http://a",
        "http://:1",
        "ftp://a:1",
        "http://a:99999",
        "http://[::1",
        "http://a:1\r\nX: y",
        "http://\u00e9:1",
    ],
)
def test_bad_urls(text: str) -> None:
    with pytest.raises(UrlError):
        parse_peer_url(text)


def test_the_next_url_is_picked_after_a_failure_of_this_one() -> None:
    picker = UrlPicker(["http://a:1", "http://b:1"])
    first = picker.pick()
    picker.unreachable(first)
    second = picker.pick()
    picker.unreachable(first)

    assert (first.hostname, second.hostname, picker.pick().hostname) == ("a", "b", "b")
    picker.unreachable(second)
    assert picker.pick() == first


def test_bad_urls_change_nothing() -> None:
    picker = UrlPicker(["http://a:1"])
    for bad in ([], ["http://b:1", "nonsense"]):
        with pytest.raises(UrlError):
            picker.update(bad)
    assert picker.pick().hostname == "a"
    picker.update(["http://b:1"])
    assert picker.pick().hostname == "b"
