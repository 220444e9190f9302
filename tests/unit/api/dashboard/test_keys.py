from base64 import b64decode
from pathlib import Path

import pytest

from etcdkit.api.dashboard import imports, keys
from etcdkit.api.dashboard.fields import encode
from etcdkit.api.dashboard.member_calls import MemberCalls
from etcdkit.base.errors import EtcdError
from etcdkit.client.rpc import method
from etcdkit.pb import rpc_pb2 as rpc
from tests.unit.api.dashboard.one_member import fields, with_member


def test_nobody_is_overwritten(tmp_path: Path) -> None:
    async def scenario(calls: MemberCalls) -> None:
        new = await keys.save_key(calls, fields(key=b"k", value=b"1", modified=0))
        assert new["is_saved"]
        assert (await keys.save_key(calls, fields(key=b"k", value=b"2", modified=new["modified"])))["is_saved"]
        late = await keys.save_key(calls, fields(key=b"k", value=b"3", modified=new["modified"]))
        assert not late["is_saved"] and b64decode(late["pair"]["value"]) == b"2"
        assert (await keys.delete_keys(calls, fields(key=b"k", modified=new["modified"])))["deleted"] == 0
        assert (await keys.delete_keys(calls, fields(key=b"k", modified=late["pair"]["modified"])))["deleted"] == 1
        gone = await keys.save_key(calls, fields(key=b"k", value=b"4", modified=late["pair"]["modified"]))
        assert gone == {"is_saved": False, "pair": None}
        assert (await keys.read_key(calls, fields(key=b"k")))["pair"] is None

    with_member(tmp_path, scenario)


def test_a_key_keeps_its_lease(tmp_path: Path) -> None:
    async def scenario(calls: MemberCalls) -> None:
        lease = (await calls.call(method.LEASE_GRANT, rpc.LeaseGrantRequest(TTL=60))).ID
        put = await calls.call(method.KV_PUT, rpc.PutRequest(key=b"k", lease=lease))
        await keys.save_key(calls, fields(key=b"k", value=b"new", modified=put.header.revision))
        assert (await keys.read_key(calls, fields(key=b"k")))["pair"]["lease"] == f"{lease:x}"

    with_member(tmp_path, scenario)


def test_history_ends_where_the_key_was_created_or_compacted(tmp_path: Path) -> None:
    async def scenario(calls: MemberCalls) -> None:
        for value in (b"1", b"2", b"3"):
            await calls.call(method.KV_PUT, rpc.PutRequest(key=b"k", value=value))
        history = await keys.read_history(calls, fields(key=b"k"))
        assert [b64decode(each["value"]) for each in history["versions"]] == [b"3", b"2", b"1"]
        assert history["end"] == "created"
        newest = history["versions"][0]["modified"]
        await calls.call(method.KV_COMPACT, rpc.CompactionRequest(revision=newest - 1))
        history = await keys.read_history(calls, fields(key=b"k"))
        assert len(history["versions"]) == 2 and history["end"] == "compacted"

    with_member(tmp_path, scenario)


def test_counting_deleting_and_importing(tmp_path: Path) -> None:
    async def scenario(calls: MemberCalls) -> None:
        assert await keys.count_keys(calls, fields(prefix=b"/a/")) == {"count": 2, "revision": 4}
        pairs = [{"key": "L2EvMQ==", "value": "bmV3"}, {"key": "L2EvMw==", "value": "bmV3"}]
        assert await imports.import_keys(calls, fields(pairs=pairs)) == {"written": 1}
        assert b64decode((await keys.read_key(calls, fields(key=b"/a/1")))["pair"]["value"]) == b"/a/1"
        assert await imports.import_keys(calls, fields(pairs=pairs, overwrite=True)) == {"written": 2}
        assert b64decode((await keys.read_key(calls, fields(key=b"/a/1")))["pair"]["value"]) == b"new"
        assert await keys.delete_keys(calls, fields(prefix=b"/a/")) == {"deleted": 3}
        assert (await keys.count_keys(calls, fields(prefix=b"")))["count"] == 1

    with_member(tmp_path, scenario, b"/a/1", b"/a/2", b"/b")


def test_only_counted_keys_are_deleted(tmp_path):
    async def scenario(calls):
        counted = await keys.count_keys(calls, fields(prefix=b"/a/"))
        confirmed = fields(prefix=b"/a/", revision=counted["revision"])
        await calls.call(method.KV_PUT, rpc.PutRequest(key=b"/a/new"))
        assert await keys.delete_keys(calls, confirmed) == {"deleted": 0}
        await calls.call(method.KV_DELETE_RANGE, rpc.DeleteRangeRequest(key=b"/a/new"))
        for key in (b"/a/1", b"/b"):
            await calls.call(method.KV_PUT, rpc.PutRequest(key=key))
        assert await keys.delete_keys(calls, confirmed) == {"deleted": 2}

    with_member(tmp_path, scenario, b"/a/1", b"/a/2")


def test_a_deleted_key_is_found_in_steps_unless_it_is_compacted(tmp_path, monkeypatch):
    monkeypatch.setattr(keys, "SEARCHED_REVISIONS_MAX", 3)
    monkeypatch.setattr(keys, "SEARCHED_AT_ONCE", 2)

    async def scenario(calls):
        await calls.call(method.KV_DELETE_RANGE, rpc.DeleteRangeRequest(key=b"k"))
        for _ in range(3):
            await calls.call(method.KV_PUT, rpc.PutRequest(key=b"other"))
        assert await keys.find_last_revision(calls, fields(key=b"k", revision=6)) == {"found": 0, "next": 3}
        assert await keys.find_last_revision(calls, fields(key=b"k", revision=3)) == {"found": 2, "next": 0}
        assert await keys.find_last_revision(calls, fields(key=b"never", revision=2)) == {"found": 0, "next": 0}
        await calls.call(method.KV_COMPACT, rpc.CompactionRequest(revision=5))
        assert await keys.find_last_revision(calls, fields(key=b"k", revision=6)) == {"found": 0, "next": 0}

    with_member(tmp_path, scenario, b"k")


@pytest.mark.parametrize("overwrite", [False, True])
def test_checking_an_import_refuses_the_same_and_writes_nothing(tmp_path, overwrite):
    async def scenario(calls):
        good = {"key": encode(b"/new"), "value": encode(b"1")}
        large = {"key": encode(b"/large"), "value": encode(bytes(1_600_000))}
        before = await keys.read_key(calls, fields(key=b"/new"))
        await imports.check_import(calls, fields(pairs=[good], overwrite=overwrite))
        with pytest.raises(EtcdError, match="request is too large"):
            await imports.check_import(calls, fields(pairs=[good, large], overwrite=overwrite))
        assert await keys.read_key(calls, fields(key=b"/new")) == before

    with_member(tmp_path, scenario)
