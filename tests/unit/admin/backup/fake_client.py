"""A cluster for the tests of followers: it answers what it is told to."""

from pathlib import Path
from tempfile import TemporaryDirectory
from types import SimpleNamespace

from etcdkit.admin.access import DEFAULT_LOG
from etcdkit.admin.archive.folder import Archive
from etcdkit.admin.archive.key_state import KeyState
from etcdkit.admin.backup.auth_reader import AuthReader
from etcdkit.admin.backup.follower import Follower
from etcdkit.base.errors import FutureRev
from etcdkit.pb import kv_pb2
from etcdkit.pb import rpc_pb2 as rpc
from tests.unit.admin.archive.archives import write_archive


def put(key: bytes, revision: int, *, lease: int = 0) -> kv_pb2.Event:
    kv = kv_pb2.KeyValue(key=key, create_revision=revision, mod_revision=revision, version=1, lease=lease)
    return kv_pb2.Event(kv=kv)


def delete(key: bytes, revision: int) -> kv_pb2.Event:
    return kv_pb2.Event(type=kv_pb2.Event.DELETE, kv=kv_pb2.KeyValue(key=key, mod_revision=revision))


def state_of(revision, *events):
    state = KeyState()
    for event in events:
        state.apply(event.kv, False)
    state.revision = revision
    return state


def fake_client(responses=(), *, revision, kvs=()):
    """Return a client whose watch gives these responses if it is waited for, and whose reads have these keys."""
    left = list(responses)
    header = rpc.ResponseHeader(revision=revision)

    def read(timeout):
        if not left or not timeout:
            raise TimeoutError
        response = left.pop(0)
        if isinstance(response, Exception):
            raise response
        return response and response.SerializeToString()

    def get(key, range_end=b"", revision=0, limit=0):
        if revision > header.revision:
            raise FutureRev
        found = [kv for kv in kvs if key <= kv.key and (range_end == b"\0" or kv.key < range_end)]
        return rpc.RangeResponse(header=header, kvs=found[:limit])

    return SimpleNamespace(
        endpoints=["member"],
        header=header,
        deadline=lambda seconds: None,
        close=lambda: None,
        call=lambda method, request: rpc.AuthStatusResponse(header=header),
        open_stream=lambda path, deadline: SimpleNamespace(read=read, write=lambda message: None),
        maintenance=SimpleNamespace(status=rpc.StatusResponse),
        kv=SimpleNamespace(get=get),
        lease=SimpleNamespace(
            time_to_live=lambda lease: rpc.LeaseTimeToLiveResponse(ID=lease, grantedTTL=lease * 10),
            leases=lambda: rpc.LeaseLeasesResponse(leases=[rpc.LeaseStatus(ID=7), rpc.LeaseStatus(ID=9)]),
        ),
    )


def follower_of(times, *clients, cluster_version=b"3.5.0"):
    """Return a follower that begins after revision 4, which has the key `b`. Each connection gets the next client."""
    left = iter(clients)
    access = SimpleNamespace(
        endpoints=["member"],
        new_client=lambda endpoints: next(left),
        dial_seconds=1,
        command_seconds=1,
    )
    with TemporaryDirectory() as folder:
        full = write_archive(Path(folder, "full"), [], {b"cluster": [(b"clusterVersion", cluster_version)]})
        auth = AuthReader(Archive(0, None, 4, full))
    follower = Follower(access, DEFAULT_LOG, state_of(4, put(b"b", 4)), times, auth)
    follower.connect()
    return follower


def cluster_after_4(*responses, revision=6):
    return fake_client(responses, revision=revision, kvs=[put(b"b", 4).kv])


def take_steps(follower, count):
    looks = iter([False] * count)
    return follower.changes(lambda: next(looks, True))
