import pytest

from etcdkit.pb.etcdserver_pb2 import Request
from etcdkit.state.v2store import V2Error, V2Store
from etcdkit.state.v2store.requests import RequestV2, apply_request, read_request

FIELDS = [name for name in vars(RequestV2) if not name.startswith("_") and name != "encode"]


def put(**fields: object) -> Request:
    request = Request(Method=b"PUT", Path=b"/1/a", Val=b"v")
    for name, value in fields.items():
        setattr(request, name, value)
    return request


@pytest.mark.parametrize(
    ("request_", "action"),
    [
        (put(), "set"),
        (put(PrevExist=True), "update"),
        (put(PrevExist=False, Path=b"/1/new"), "create"),
        (put(PrevValue=b"old"), "compareAndSwap"),
        (put(PrevIndex=1), "compareAndSwap"),
        (put(PrevExist=True, PrevIndex=1), "compareAndSwap"),
        (Request(Method=b"POST", Path=b"/1/q", Val=b"v"), "create"),
        (Request(Method=b"DELETE", Path=b"/1/a"), "delete"),
        (Request(Method=b"DELETE", Path=b"/1/a", PrevValue=b"old"), "compareAndDelete"),
        (Request(Method=b"QGET", Path=b"/1/a"), "get"),
    ],
)
def test_a_request_becomes_its_action(request_: Request, action: str) -> None:
    store = V2Store()
    store.set("/1/a", "old")
    event = apply_request(store, read_request(request_))
    assert event is not None and event.action == action


def test_sync_expires() -> None:
    store = V2Store()
    store.set("/1/a", "old", expire_ns=1_800_000_000 * 10**9)
    assert apply_request(store, read_request(Request(Method=b"SYNC", Time=1_800_000_000 * 10**9))) is None
    assert store.find_value("/1/a") is None


def test_an_unknown_method_does_nothing() -> None:
    store = V2Store()
    assert apply_request(store, RequestV2("BREW", "/1/a")) is None
    assert store.current_index == 0


def test_errors_are_v2_s_own() -> None:
    with pytest.raises(V2Error, match="Key not found"):
        apply_request(V2Store(), RequestV2("DELETE", "/1/a"))


def test_bytes_that_are_no_text_survive() -> None:
    store = V2Store()
    apply_request(store, read_request(Request(Method=b"PUT", Path=b"/1/a", Val=b"\xff\xfe")))
    value = store.find_value("/1/a")
    assert value is not None and value.encode("utf-8", "surrogateescape") == b"\xff\xfe"
    assert b'"Value":"\\ufffd\\ufffd"' in store.dump()


def test_a_request_is_encoded_as_by_a_go_member() -> None:
    """Every field is there, zero or not, except the two that may be unset."""
    request = RequestV2("PUT", "/1/a", "\udcff")
    fields = b"\x08\xb4\x24" + b"\x12\x03PUT" + b"\x1a\x04/1/a" + b"\x22\x01\xff"
    defaults = b"\x28\x00\x32\x00\x38\x00\x48\x00\x50\x00\x58\x00\x60\x00\x68\x00\x70\x00\x78\x00\x80\x01\x00"
    assert request.encode(0x1234) == fields + defaults

    request.prev_exist = False
    assert request.encode(0x1234) == fields + defaults.replace(b"\x48\x00", b"\x40\x00\x48\x00")


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("is_dir", True),
        ("prev_value", "\udcfe"),
        ("prev_index", 1 << 60),
        ("prev_exist", False),
        ("expire_ns", -5),
        ("is_wait", True),
        ("since_index", 7),
        ("is_recursive", True),
        ("is_sorted", True),
        ("is_quorum", True),
        ("time_ns", 1),
        ("is_stream", True),
        ("refresh", False),
    ],
)
def test_what_is_encoded_is_read_back(name: str, value: object) -> None:
    request = RequestV2("PUT", "/1/a", "v")
    setattr(request, name, value)

    copy = read_request(Request.FromString(request.encode(5)))

    assert {slot: getattr(copy, slot) for slot in FIELDS} == {slot: getattr(request, slot) for slot in FIELDS}
