import itertools
import json
from base64 import b64decode
from contextlib import aclosing
from pathlib import Path

import pytest

from etcdkit.api.dashboard import streams, values
from etcdkit.api.dashboard.member_calls import MemberCalls
from etcdkit.api.dashboard.members import list_members
from etcdkit.base.errors import EtcdError
from etcdkit.client.keys import prefix
from etcdkit.client.rpc import method
from etcdkit.client.rpc.request import put_request, txn_request
from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.pb.rpc_table import PAGE_BYTES_FIELD
from tests.support.dashboard_data import pod
from tests.unit.api.dashboard.one_member import fields, with_member


def test_changes_below_a_prefix(tmp_path: Path) -> None:
    async def scenario(calls: MemberCalls) -> None:
        async with aclosing(streams.watch_keys(calls, fields(prefix=b"/a/"))) as lines:
            assert json.loads(await anext(lines)) == {"revision": 2, "changes": []}
            await calls.call(method.KV_PUT, rpc.PutRequest(key=b"/b"))
            await calls.call(method.KV_PUT, rpc.PutRequest(key=b"/a/1", value=b"v"))
            await calls.call(method.KV_DELETE_RANGE, rpc.DeleteRangeRequest(key=b"/a/1"))
            seen: list[dict[str, str]] = []
            while len(seen) < 2:
                seen += json.loads(await anext(lines))["changes"]
            assert [(each["kind"], b64decode(each["key"])) for each in seen] == [
                ("created", b"/a/1"),
                ("deleted", b"/a/1"),
            ]

    with_member(tmp_path, scenario, b"x")


def test_a_watch_decodes_only_as_much_as_its_share_of_the_cpu_allows(tmp_path, monkeypatch):
    clock = [0.0]
    monkeypatch.setattr(values, "monotonic", lambda: clock[0])
    monkeypatch.setattr(values, "thread_time", itertools.count(step=0.4).__next__)
    request = txn_request((), [put_request(b"/%d" % number, pod("api-1")) for number in range(5)], ())

    async def scenario(calls):
        async with aclosing(streams.watch_keys(calls, fields(prefix=b"/"))) as lines:
            await anext(lines)
            for pause, decoded in ((0, 3), (0, 0), (3600, 3)):
                clock[0] += pause
                await calls.call(method.KV_TXN, request)
                changes = json.loads(await anext(lines))["changes"]
                assert [b64decode(each["value"]) for each in changes] == [pod("api-1")] * 5
                assert all("name: api-1" in each["kubernetes"] for each in changes[:decoded])
                assert {each["kubernetes"] for each in changes[decoded:]} == {values.NOT_DECODED}

    with_member(tmp_path, scenario)


@pytest.mark.parametrize("names", [3, 4, 100])
def test_an_export_is_of_one_moment(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, names: int) -> None:
    """Whatever is written and deleted meanwhile."""
    monkeypatch.setattr(prefix, "RANGE_KEYS_MAX", names)
    monkeypatch.setattr(prefix, "PAGE_KEYS_MAX", 2)
    keys = [b"/a/%d" % number for number in range(1, 8)]

    async def scenario(calls: MemberCalls) -> None:
        text = b""
        async with aclosing(streams.export_keys(calls, fields(prefix=b"/a/"))) as pieces:
            async for piece in pieces:
                text += piece
                await calls.call(method.KV_PUT, rpc.PutRequest(key=b"/a/55"))
                await calls.call(method.KV_DELETE_RANGE, rpc.DeleteRangeRequest(key=b"/a/6", range_end=b"/a/8"))
        assert [b64decode(json.loads(line)["key"]) for line in text.splitlines()] == keys

    with_member(tmp_path, scenario, *keys, b"/b")


def test_an_export_that_fails_has_whole_lines_and_no_end(tmp_path):
    async def scenario(calls):
        text = b""
        with pytest.raises(EtcdError, match="compacted"):
            async for piece in streams.export_keys(calls, fields(prefix=b"/a/")):
                text += piece
                if b"}" in piece[1:]:
                    written = await calls.call(method.KV_PUT, rpc.PutRequest(key=b"/b"))
                    await calls.call(method.KV_COMPACT, rpc.CompactionRequest(revision=written.header.revision))
        assert text.endswith(b"}\n") and b"export_begin" in text and b"export_end" not in text

    with_member(tmp_path, scenario, b"/a/1", b"/a/2", b"/a/3")


def test_the_member_gives_up_a_page_that_is_too_large(tmp_path, monkeypatch):
    monkeypatch.setattr(method.KV_PAGE, "metadata", ((PAGE_BYTES_FIELD, b"1000"),))
    page = rpc.RangeRequest(key=b"/a/", range_end=b"/a0", limit=8)

    async def scenario(calls):
        for number in range(8):
            await calls.call(method.KV_PUT, rpc.PutRequest(key=b"/a/%d" % number, value=bytes(600_000)))
        with pytest.raises(EtcdError, match="larger than max"):
            await calls.call(method.KV_PAGE, page)
        assert len((await calls.call(method.KV_RANGE, page)).kvs) == 8
        pieces = [piece async for piece in streams.export_keys(calls, fields(prefix=b"/a/"))]
        assert b"".join(pieces).count(b"\n") == 8

    with_member(tmp_path, scenario)


def test_a_snapshot_ends_with_its_hash(tmp_path: Path) -> None:
    async def scenario(calls: MemberCalls) -> None:
        (member,) = await list_members(calls)
        async with aclosing(streams.download_snapshot(calls, fields(member=f"{member.ID:x}"))) as pieces:
            size = sum([len(piece) async for piece in pieces])
        assert size % 512 == 32, "the page recognizes a complete download by that"

    with_member(tmp_path, scenario, b"a")
