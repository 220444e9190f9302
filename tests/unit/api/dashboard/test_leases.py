from base64 import b64decode
from pathlib import Path

from etcdkit.api.dashboard import leases
from etcdkit.api.dashboard.access import Rights
from etcdkit.api.dashboard.fields import encode
from etcdkit.api.dashboard.leases import list_leases, revoke_lease
from etcdkit.api.dashboard.member_calls import MemberCalls
from etcdkit.client.rpc import method
from etcdkit.pb import rpc_pb2 as rpc
from tests.unit.api.dashboard.one_member import fields, with_member


def test_who_holds_a_lock_and_who_waits(tmp_path: Path) -> None:
    async def scenario(calls: MemberCalls) -> None:
        ids = []
        for number, owner in enumerate((b"first", b"second")):
            # The later one has the smaller id: the order of creation counts.
            grant = rpc.LeaseGrantRequest(TTL=600 + number, ID=9 - number)
            ids.append((await calls.call(method.LEASE_GRANT, grant)).ID)
            await calls.call(method.KV_PUT, rpc.PutRequest(key=b"lock/%x" % ids[-1], value=owner, lease=ids[-1]))
        await calls.call(method.KV_PUT, rpc.PutRequest(key=b"service", lease=ids[0]))

        answer = await list_leases(calls, fields())
        assert [(lease["id"], lease["key_count"]) for lease in answer["leases"]] == [("8", 1), ("9", 2)]
        (lock,) = answer["locks"]
        assert b64decode(lock["name"]) == b"lock"
        assert [b64decode(place["value"]) for place in lock["places"]] == [b"first", b"second"]

        await revoke_lease(calls, fields(lease="9"))
        (lock,) = (await list_leases(calls, fields()))["locks"]
        assert [place["lease"] for place in lock["places"]] == ["8"]

    with_member(tmp_path, scenario)


def test_locks_are_searched_beyond_the_leases_that_are_shown(tmp_path, monkeypatch):
    monkeypatch.setattr(leases, "LEASES_MAX", 2)

    async def scenario(calls):
        for lease in range(1, 6):
            await calls.call(method.LEASE_GRANT, rpc.LeaseGrantRequest(TTL=600 * lease, ID=lease))
        await calls.call(method.KV_PUT, rpc.PutRequest(key=b"lock/5", lease=5))

        answer = await list_leases(calls, fields())
        assert (len(answer["leases"]), len(answer["locks"]), answer["searched"], answer["count"]) == (2, 1, 5, 5)
        assert [lease["id"] for lease in (await list_leases(calls, fields(lease="5")))["leases"]] == ["5"]
        monkeypatch.setattr(leases, "LEASES_SEARCHED_MAX", 4)
        answer = await list_leases(calls, fields())
        assert (answer["searched"], answer["count"]) == (4, 5)

    with_member(tmp_path, scenario)


def test_later_pages_ask_only_for_the_leases_that_fill_them(tmp_path, monkeypatch):
    monkeypatch.setattr(leases, "LEASES_MAX", 2)

    async def read_pages(calls, **asked):
        pages = [await list_leases(calls, fields(**asked))]
        while pages[-1]["next"]:
            pages.append(await list_leases(calls, fields(**asked, **pages[-1]["next"])))
        return [("".join(one["id"] for one in page["leases"]), page["searched"], len(page["locks"])) for page in pages]

    async def scenario(calls):
        for lease in range(1, 10):
            await calls.call(method.LEASE_GRANT, rpc.LeaseGrantRequest(TTL=600, ID=lease))
        for lease in (1, 2, 4, 6, 7, 9):
            await calls.call(method.KV_PUT, rpc.PutRequest(key=b"lock%d/%d" % (lease, lease), lease=lease))

        assert await read_pages(calls) == [("12", 9, 6), ("34", 2, 1), ("56", 2, 1), ("78", 2, 1), ("9", 1, 1)]
        assert await read_pages(calls, text=encode(b"lock")) == [("12", 9, 6), ("46", 4, 3), ("79", 3, 2)]

    with_member(tmp_path, scenario)


def test_the_pages_of_a_reader_have_each_lease_of_her_keys(tmp_path, monkeypatch):
    async def find_rights(calls, name):
        return Rights(read=[(b"a", b"b"), (b"a1", b"a3"), (b"c", b"\0")], write=[(b"c", b"\0")])

    monkeypatch.setattr(leases, "find_rights", find_rights)
    monkeypatch.setattr(leases, "LEASES_MAX", 1)
    monkeypatch.setattr(leases, "KEY_PAGES_MAX", 1)

    async def scenario(calls):
        for lease, key in enumerate((b"a1", b"a2", b"a3", b"a4", b"b", b"c"), 1):
            await calls.call(method.LEASE_GRANT, rpc.LeaseGrantRequest(TTL=600, ID=lease))
            await calls.call(method.KV_PUT, rpc.PutRequest(key=key, lease=lease))
        seen, following = [], {"start": 0}
        while following:
            answer = await list_leases(calls, fields(name="alice", **following))
            seen += [(lease["id"], lease["may_end"]) for lease in answer["leases"]]
            following = answer["next"]
            assert not answer["is_complete"]
        assert seen == [("1", False), ("2", False), ("3", False), ("4", False), ("6", True)]

    with_member(tmp_path, scenario)
