"""The clients' children, history and ttl, and the export and import of `etcdkit.admin`."""

import asyncio
import gzip
import io
import lzma
from concurrent.futures import ThreadPoolExecutor
from socket import socketpair

import pytest
from hypothesis import HealthCheck, example, given, settings
from hypothesis import strategies as st

from etcdkit import Client, Compacted, OutcomeUnknown, RequestTooLarge, admin
from etcdkit.admin.keys import bulk, importing
from etcdkit.client.core.failure import timeout_error
from etcdkit.client.keys import folders
from etcdkit.client.keys import prefix as paging
from etcdkit.client.rpc import method
from tests.compat.keys.content import content, file_of, fill, leases, numbered
from tests.support.client_halves import HALVES, block, done, listed
from tests.support.compat.proxies import running_proxy
from tests.support.harness import free_port
from tests.support.patience import PATIENCE_SECONDS, wait_until
from tests.support.reference import reference_binary

pytestmark = pytest.mark.slow(order=5)

# Few letters make shared prefixes likely. These are the borders of ranges, and the neighbours of the separator.
NAMES = st.lists(st.sampled_from(b"\0\xff\xfe/0"), min_size=1, max_size=5).map(bytes) | st.binary(min_size=1)
SHORT = st.builds(lambda name, size: name[:size], NAMES, st.integers(1, 2))
PREFIXES = st.just(b"") | SHORT
PAIRS = st.dictionaries(NAMES, st.binary(), min_size=15, max_size=40)
examples = settings(max_examples=40, deadline=None, suppress_health_check=list(HealthCheck))


def exported(client, *prefix, **options):
    file = io.BytesIO()
    admin.export_keys(client, file, *prefix, **options)
    return io.BytesIO(file.getvalue())


def after_each_call(monkeypatch, kind, then):
    call = kind.call

    def wrapped(self, target, *rest, **options):
        answer = call(self, target, *rest, **options)
        then(target, answer)
        return answer

    monkeypatch.setattr(kind, "call", wrapped)


def plain_listing(keys, prefix, separator):
    entries = set()
    for key in keys:
        if key.startswith(prefix):
            name, found, _ = key[len(prefix) + 1 :].partition(separator)
            entries.add((key[: len(prefix) + 1] + name + found, bool(found)))
    return sorted(entries)


@examples
@given(pairs=PAIRS, prefix=PREFIXES, separator=SHORT, range_keys=st.sampled_from([1, 5, 1000]))
@example(
    pairs=dict.fromkeys([b"\xff\xff1", b"\xff\xff2", b"\xff\xff3"], b""), prefix=b"", separator=b"\xff", range_keys=9
)
def test_children_equal_a_plain_listing(client, monkeypatch, pairs, prefix, separator, range_keys):
    monkeypatch.setattr(paging, "RANGE_KEYS_MAX", range_keys)
    monkeypatch.setattr(folders, "PAGE_NAMES_MIN", 2)
    client.delete_prefix("")
    fill(client, pairs)
    assert list(client.children(prefix, separator=separator)) == plain_listing(pairs, prefix, separator)


@examples
@given(pairs=PAIRS, prefix=PREFIXES, page_keys=st.integers(1, 4), overwrite=st.booleans())
def test_an_import_restores_its_export(client, monkeypatch, pairs, prefix, page_keys, overwrite):
    monkeypatch.setattr(paging, "RANGE_KEYS_MAX", 2)
    monkeypatch.setattr(paging, "PAGE_KEYS_MAX", page_keys)
    client.delete_prefix("")
    fill(client, pairs)
    wanted = content(client, prefix)
    file = exported(client, prefix, revision=client.remove(prefix="") - 1)
    assert admin.import_keys(client, file, overwrite=overwrite).written == len(wanted)
    assert file.getvalue().count(b"\n") == max(len(wanted), 1)
    assert content(client) == wanted


@pytest.mark.parametrize("half", HALVES)
def test_both_clients_in_a_namespace(half, member, client):
    async def scenario():
        async with block(HALVES[half](member.endpoint, namespace="n/", timeout=PATIENCE_SECONDS)) as inside:
            await done(inside.put("a/b", "1"))
            await done(inside.put("a/b", "2", ttl=900))
            assert await done(inside.put_new("c", "1", ttl=900))
            assert await done(inside.put_new("c", "2", ttl=900)) is None
            with pytest.raises(RequestTooLarge):
                await done(inside.put("c", bytes(1_600_000), ttl=900))
            for options in ({"ttl": 0}, {"ttl": 5, "lease": 1}):
                with pytest.raises(ValueError, match="ttl"):
                    await done(inside.put("c", "3", **options))
            assert await listed(inside.children()) == [(b"a/", True), (b"c", False)]
            history = inside.history("a/b")
            assert [(each.name, each.text) for each in await listed(history)] == [("a/b", "2"), ("a/b", "1")]
            assert history.end == "created"

    before = leases(client)
    client.put("outside", "")
    asyncio.run(scenario())
    assert leases(client) - before == {client.get("n/a/b").lease, client.get("n/c").lease}


def test_a_key_expires(client):
    client.put("k", "v", ttl=1)
    wait_until(lambda: client.get("k") is None, "the key's expiry")


def test_the_lease_stays_after_an_unknown_outcome(client, monkeypatch):
    def lose_the_answer(target, answer):
        if target is method.KV_PUT:
            raise OutcomeUnknown

    after_each_call(monkeypatch, Client, lose_the_answer)
    with pytest.raises(OutcomeUnknown):
        client.put("k", "v", ttl=900)
    assert client.get("k").lease


def test_namespaces_copy_a_prefix_and_a_failed_export_keeps_the_file(client, member, tmp_path):
    source, target = (Client(member.endpoint, namespace=name, timeout=PATIENCE_SECONDS) for name in ("old/", "new/"))
    fill(client, {"old/": "1", "old/a": "2"})
    revision = client.put("other", "3")
    assert admin.export_keys(source, tmp_path / "export") == (2, revision)
    with pytest.raises(admin.AdminError, match="future revision"):
        admin.export_keys(source, tmp_path / "export", revision=revision + 1)
    admin.import_keys(target, *tmp_path.iterdir())
    assert content(client, "new") == {b"new/": b"1", b"new/a": b"2"}


def test_a_listing_has_one_revision_or_fails(client):
    fill(client, numbered(20))
    whole, broken = client.children("/a/"), client.children("/a/")
    next(whole), next(broken)
    revision = client.remove(prefix="/a/001")
    assert len(list(whole)) == 19
    client.rpc.kv.compact(revision)
    with pytest.raises(Compacted, match=f"revision {revision - 1} was compacted while it was read"):
        list(broken)


def test_no_unfinished_export_can_be_imported(client, monkeypatch):
    def compact_after_some_pages(target, answer):
        states.append(file.getvalue())
        if len(states) == 3:
            client.rpc.kv.compact(client.put("later", ""))

    fill(client, numbered(50))
    file, states = io.BytesIO(), []
    after_each_call(monkeypatch, bulk.BulkClient, compact_after_some_pages)
    with pytest.raises(admin.AdminError, match="was compacted while it was read"):
        admin.export_keys(client, file)
    for state in (*states[1:], file.getvalue()):
        with pytest.raises(admin.AdminError, match="expected one whole JSON object|the export broke off"):
            admin.import_keys(client, io.BytesIO(state))


def test_responses_stay_small_where_large_values_follow_small_ones(client, monkeypatch):
    monkeypatch.setattr(paging, "PAGE_BYTES", 10_000)
    monkeypatch.setattr(bulk, "RESPONSE_BYTES_MAX", 20_000)
    pairs = numbered(300) | numbered(140, bytes(4000)) | numbered(100) | {b"/a/0120": bytes(25_000)}
    fill(client, pairs)
    sizes = []
    after_each_call(monkeypatch, bulk.BulkClient, lambda _, answer: sizes.append(answer.ByteSize()))
    file = exported(client)
    assert len(sizes) < 50, "pages grow again"
    assert admin.import_keys(client, file) == admin.ImportReport(equal=300)
    assert max(sizes) < 26_000


def test_pages_fit_a_slow_link_and_a_dead_one_ends_the_export(client, monkeypatch):
    def time_out(target, answer):
        if answer.ByteSize() > 200_000 or answer.kvs[0].key > last_key:
            timeouts.append(answer.kvs[0].key)
            raise timeout_error()

    fill(client, numbered(200, bytes(10_000)))
    after_each_call(monkeypatch, bulk.BulkClient, time_out)
    timeouts, last_key = [], b"/b"
    assert admin.export_keys(client, io.BytesIO()).keys == 200 and len(timeouts) == 2
    timeouts, last_key = [], b"/a/0003"
    with pytest.raises(admin.AdminError, match="deadline exceeded"):
        exported(client)
    assert len(timeouts) == 2


def test_the_work_of_the_member_is_not_quadratic(client, monkeypatch):
    monkeypatch.setattr(paging, "PAGE_KEYS_MAX", 8)
    monkeypatch.setattr(paging, "RANGE_KEYS_MAX", 50)
    fill(client, numbered(1000))
    counts = []
    after_each_call(monkeypatch, bulk.BulkClient, lambda _, answer: counts.append(answer.count))
    assert admin.export_keys(client, io.BytesIO(), "/a/").keys == 1000
    assert sum(counts) < 20_000, "pages over the whole range count 63,000 keys"


@pytest.mark.parametrize("codec", [gzip, lzma])
@pytest.mark.parametrize("kept", [slice(3), slice(-20), slice(1, None)], ids=["head", "cut", "corrupt"])
def test_a_broken_compressed_file_imports_nothing(client, codec, kept):
    file = codec.open(io.BytesIO(codec.compress(file_of(numbered(1000)))[kept]))
    with pytest.raises(admin.AdminError, match="^read .*: .*(ended before|not a gzip|not supported)"):
        admin.import_keys(client, file)
    assert not content(client)


def test_a_second_run_finishes_an_interrupted_import(client, monkeypatch):
    def lose_the_second_answer(target, answer):
        if target is method.KV_TXN and client.count() == 200:
            raise OutcomeUnknown

    file = file_of(numbered(250))
    after_each_call(monkeypatch, bulk.BulkClient, lose_the_second_answer)
    with pytest.raises(admin.AdminError, match="stopped at line 101.*written: 100, and perhaps up to 100 more"):
        admin.import_keys(client, io.BytesIO(file), overwrite=True)
    assert admin.import_keys(client, io.BytesIO(file), overwrite=True).written == 50
    assert content(client) == numbered(250)


def test_a_key_that_is_created_during_an_import_is_kept(client, monkeypatch):
    def create_after_the_comparison(target, answer):
        if target is method.KV_TXN_READ:
            client.put("a", "theirs")

    after_each_call(monkeypatch, bulk.BulkClient, create_after_the_comparison)
    assert admin.import_keys(client, io.BytesIO(file_of({b"a": b"1", b"b": b"2"}))).written == 1
    assert content(client) == {b"a": b"theirs", b"b": b"2"}


@pytest.mark.parametrize(("bytes_per_second", "writes_max"), [(10_000, 40), (60_000, 30), (10**8, 6)])
def test_an_import_fits_its_transactions_to_the_link(client, monkeypatch, bytes_per_second, writes_max):
    def send_slowly(self, target, request):
        seconds = request.ByteSize() / bytes_per_second
        if seconds > 5:
            raise timeout_error()
        durations.append(seconds)
        return call(self, target, request)

    call, durations, pairs = bulk.BulkClient.call, [], numbered(200, bytes(6000))
    monkeypatch.setattr(bulk.BulkClient, "call", send_slowly)
    monkeypatch.setattr(importing, "monotonic", lambda: sum(durations))
    admin.import_keys(client, io.BytesIO(file_of(pairs)))
    assert content(client) == pairs
    assert len({each.mod_revision for each in client.scan()}) <= writes_max


def test_an_export_does_not_wait_behind_a_late_page(client, monkeypatch):
    def call_through_a_tunnel(self, target, request):
        answer, socket = call(self, target, request), self.connected(None).channel._sock
        if answer.ByteSize() > 100_000 or socket in congested:
            congested.append(socket)
            raise timeout_error()
        return answer

    fill(client, numbered(30, bytes(10_000)))
    call, congested = bulk.RpcClient.call, []
    monkeypatch.setattr(bulk.RpcClient, "call", call_through_a_tunnel)
    assert admin.export_keys(client, io.BytesIO()).keys == 30 and congested


def test_an_unbuffered_file_gets_the_whole_export(client):
    fill(client, numbered(5, bytes(100_000)))
    sender, receiver = socketpair()
    sender.settimeout(PATIENCE_SECONDS)  # With a timeout, a write takes only what fits.
    with receiver, receiver.makefile("rb") as incoming, ThreadPoolExecutor(1) as pool:
        received = pool.submit(incoming.read)
        with sender, sender.makefile("wb", buffering=0) as outgoing:
            admin.export_keys(client, outgoing)
        assert received.result() == exported(client).getvalue()


def test_upstreams_proxy_does_not_hide_imported_keys(client, member, tmp_path):
    address = f"127.0.0.1:{free_port()}"
    words = ["grpc-proxy", "start", f"--endpoints={member.endpoint}", f"--listen-addr={address}"]
    words.append(f"--advertise-client-url={address}")
    with (
        running_proxy(reference_binary("etcd"), words, tmp_path / "log", ready="started gRPC proxy"),
        Client(address, timeout=PATIENCE_SECONDS) as proxied,
    ):
        assert not proxied.rpc.kv.get(b"a", prefix=True, serializable=True).kvs
        admin.import_keys(proxied, io.BytesIO(file_of({b"a": b"1"})))
        for prefix in (False, True):
            assert proxied.rpc.kv.get(b"a", prefix=prefix, serializable=True).count == 1
