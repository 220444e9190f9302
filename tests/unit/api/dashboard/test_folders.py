from base64 import b64decode
from pathlib import Path
from typing import Any

import pytest

from etcdkit.api.dashboard import folders
from etcdkit.api.dashboard.folders import list_folder, search_keys
from etcdkit.api.dashboard.member_calls import MemberCalls
from etcdkit.client.keys.folders import PAGE_NAMES_MIN
from tests.unit.api.dashboard.one_member import fields, with_member

KEYS = (b"/a/1", b"/a/2/x", b"/a/2/y", b"/a/3", b"/b", b"//c", b"z", b"z/", b"z/1", b"\xff\xff/1")


def names(answer: dict[str, Any]) -> list[bytes]:
    return [b64decode(entry.get("folder") or entry["key"]) for entry in answer["entries"]]


async def read_all(calls: MemberCalls, limit: int, **wanted: bytes) -> list[bytes]:
    """Read a folder in parts of `limit` entries."""
    found: list[bytes] = []
    start = ""
    while True:
        answer = await list_folder(calls, fields(limit=limit, start=start, **wanted))
        assert len(answer["entries"]) <= limit
        found += names(answer)
        start = answer["next"]
        if not start:
            return found


def expected(prefix: bytes, delimiter: bytes, keys: tuple[bytes, ...]) -> list[bytes]:
    """What a folder contains, by the definition."""
    found = []
    for key in sorted(key for key in keys if key.startswith(prefix)):
        cut = key.find(delimiter, len(prefix) + 1)
        entry = key if cut < 0 else key[: cut + len(delimiter)]
        if entry not in found:
            found.append(entry)
    return found


def test_folders_and_keys_of_one_level(tmp_path: Path) -> None:
    async def scenario(calls: MemberCalls) -> None:
        assert await read_all(calls, 100) == [b"//", b"/a/", b"/b", b"z", b"z/", b"\xff\xff/"]
        assert await read_all(calls, 100, prefix=b"/a/") == [b"/a/1", b"/a/2/", b"/a/3"]
        for limit in (1, 2, 3, 7):
            for prefix in (b"", b"/", b"/a/", b"z/", b"nothing", b"\xff"):
                assert await read_all(calls, limit, prefix=prefix) == expected(prefix, b"/", KEYS)

    with_member(tmp_path, scenario, *KEYS)


def test_another_separator(tmp_path: Path) -> None:
    async def scenario(calls: MemberCalls) -> None:
        assert await read_all(calls, 9, delimiter=b".") == [b"a.", b"b"]
        assert await read_all(calls, 9, delimiter=b".", prefix=b"a.") == [b"a.b", b"a.c."]

    with_member(tmp_path, scenario, b"a.b", b"a.c.d", b"b")


def test_a_folder_costs_one_small_read(tmp_path: Path) -> None:
    """However many keys it has."""

    async def scenario(calls: MemberCalls) -> None:
        reads: list[int] = []
        call = calls.call

        async def counted(target: Any, request: Any, at: Any = None) -> Any:
            reads.append(request.limit)
            return await call(target, request, at)

        calls.call = counted  # type: ignore[method-assign]
        assert len(await read_all(calls, 100)) == 3
        assert len(reads) <= 4 and max(reads) <= PAGE_NAMES_MIN

    with_member(
        tmp_path, scenario, *(b"/%d/%03d" % (folder, key) for folder in range(3) for key in range(3 * PAGE_NAMES_MIN))
    )


def test_search(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(folders, "SEARCH_KEYS", 3)

    async def scenario(calls: MemberCalls) -> None:
        found = await search_keys(calls, fields(text=b"ORDER"))
        assert names(found) == [b"/app/orders", b"/order"] and found["next"] == "" and found["seen"] == 5
        assert names(await search_keys(calls, fields(prefix=b"/a"))) == [b"/a", b"/app/orders", b"/app/x"]
        first = await search_keys(calls, fields(text=b"a", limit=1))
        assert names(first) == [b"/a"]
        assert names(await search_keys(calls, fields(text=b"a", start=first["next"]))) == [b"/app/orders", b"/app/x"]
        monkeypatch.setattr(folders, "ANSWER_SECONDS", 0.0)
        assert (await search_keys(calls, fields(text=b"zzz")))["seen"] == 3, "it answers in time, and can go on"

    with_member(tmp_path, scenario, b"/a", b"/app/orders", b"/app/x", b"/order", b"/x")
