"""Leases with the time that they have left, and the locks and elections that hang on them.

A lock is a queue of keys `name/<lease in hexadecimal>`; the one that was created first has it. So do `etcdctl lock`,
the Lock and Election services, and Go's package concurrency. A semaphore of the Python client has its limit in the
values of these keys.

The workers of a job queue can have such keys, too: `NAME/workers/<lease>`, without a value. A lock of that name from
another client looks the same, so the answer lists these names apart.

etcd lists all leases or none. So a user who is not root gets the leases of the keys that the roles cover.
"""

import asyncio
import hashlib
import re
from collections.abc import Iterable, Sequence
from contextlib import suppress
from typing import Any, Final, NamedTuple

from etcdkit.api.dashboard.access import Rights, find_rights
from etcdkit.api.dashboard.calls import ClusterCalls
from etcdkit.api.dashboard.fields import Fields, encode
from etcdkit.api.dashboard.matching import SearchText
from etcdkit.base.errors import EtcdError, LeaseNotFound, PermissionDenied
from etcdkit.base.loop.tasks import wait_for_turn
from etcdkit.client.aio.places import is_place
from etcdkit.client.keys.prefix import PAGE_BYTES, PAGE_KEYS_FIRST, PAGE_KEYS_MAX
from etcdkit.client.queues.format import WORKERS
from etcdkit.client.rpc import method
from etcdkit.client.rpc.request import ZERO_BYTE, range_request
from etcdkit.pb import kv_pb2
from etcdkit.pb import rpc_pb2 as rpc

LEASES_MAX: Final = 200
# Each lease costs a call to the leader.
LEASES_SEARCHED_MAX: Final = 1000
KEYS_SHOWN_MAX: Final = 20
# Of a lease that is asked for alone.
KEYS_MAX: Final = 200
# One request looks for a user's leases in so many pages of keys: at most about 10,000 keys.
KEY_PAGES_MAX: Final = 48
# An ID in decimal, with room for spaces around it.
ID_CHARACTERS_MAX: Final = 32
# A lease that expired while it was asked for.
_GONE: Final = -1
_SEMAPHORE: Final = re.compile(rb"semaphore of ([1-9][0-9]{0,8})(?: held by (.*))?", re.DOTALL)


class _Lease(NamedTuple):
    id: int
    left: int
    granted: int
    keys: list[bytes]  # sorted; those that the user may read
    has_hidden_keys: bool


async def list_leases(calls: ClusterCalls, fields: Fields) -> dict[str, Any]:
    """Return a page of leases in the order of their IDs, and the queues. With `lease`, a page of that one's keys.

    `next` has the fields that ask for the next page, or is None.
    """
    rights = await find_rights(calls, fields.text("name")) if fields.text("name") else None
    if fields.text("lease"):
        return await _list_keys(calls, fields, rights)
    start, from_key = fields.number("start"), fields.data("from_key")
    text, named = SearchText(fields.data("text")), _read_ids(fields.data("text"))
    if rights is None:
        listed = (await calls.call(method.LEASE_LEASES, rpc.LeaseLeasesRequest())).leases
        known: dict[int, list[bytes]] = {lease.ID: [] for lease in listed}
        next_key = b""
    else:
        known, next_key = await _find_leased_keys(calls, rights, from_key)
    ids = sorted(known, key=lambda each: (each not in named, each))[start : start + LEASES_SEARCHED_MAX]
    found: list[_Lease] = []
    matching: list[_Lease] = []
    for at in range(0, len(ids), LEASES_MAX):
        asked = await asyncio.gather(*(_ask(calls, each, known[each], rights) for each in ids[at : at + LEASES_MAX]))
        found += asked
        matching += [lease for lease in asked if lease.left != _GONE and (lease.id in named or _has_text(lease, text))]
        # Only the first page looks for locks beyond its own leases, so that paging asks for no lease again and again.
        if start and len(matching) >= LEASES_MAX:
            break
    living = [lease for lease in found if lease.left != _GONE]
    end = start + (ids.index(matching[LEASES_MAX].id) if len(matching) > LEASES_MAX else len(found))
    names = _find_queues(living)
    queues = dict(zip(names, await asyncio.gather(*(_read_places(calls, name) for name in names)), strict=True))
    return {
        "count": len(known),
        "searched": len(found),  # the leases among whose keys locks were looked for
        "is_complete": not from_key and not next_key,  # whether `count` is of all keys
        "end": end,
        "next": _next_page(end, len(known), from_key, next_key),
        "leases": [_describe(lease, rights, lease.keys[:KEYS_SHOWN_MAX]) for lease in matching[:LEASES_MAX]],
        "locks": [_describe_lock(name, places) for name, places in queues.items() if _is_lock(name, places)],
        "workers": [encode(name) for name, places in queues.items() if places and not _is_lock(name, places)],
    }


async def _list_keys(calls: ClusterCalls, fields: Fields, rights: Rights | None) -> dict[str, Any]:
    start, from_key, next_key = fields.number("start"), fields.data("from_key"), b""
    lease = await _ask(calls, fields.lease("lease"), [], rights)
    if lease.has_hidden_keys and rights is not None:
        known, next_key = await _find_leased_keys(calls, rights, from_key)
        lease = lease._replace(keys=known.get(lease.id, []))
    shown = lease.keys[start : start + KEYS_MAX]
    return {
        "next": _next_page(start + len(shown), len(lease.keys), from_key, next_key),
        "leases": [] if lease.left == _GONE else [_describe(lease, rights, shown)],
    }


def _next_page(end: int, count: int, from_key: bytes, next_key: bytes) -> dict[str, Any] | None:
    if end < count:
        return {"start": end, "from_key": encode(from_key)}
    return {"start": 0, "from_key": encode(next_key)} if next_key else None


async def _find_leased_keys(calls: ClusterCalls, rights: Rights, start: bytes) -> tuple[dict[int, list[bytes]], bytes]:
    """Return the readable keys from `start` on by their lease, and where to go on if keys are left.

    This reads the values too, because etcd 3.7 leaves out the lease with them.
    """
    found: dict[int, list[bytes]] = {}
    limit, pages = PAGE_KEYS_FIRST, 0
    for low, high in rights.read:
        start = max(start, low)
        while high == ZERO_BYTE or start < high:
            if pages == KEY_PAGES_MAX:
                return found, start
            answer = await calls.call(method.KV_RANGE, range_request(start or ZERO_BYTE, range_end=high, limit=limit))
            await wait_for_turn("dashboard")
            for pair in answer.kvs:
                start = pair.key + ZERO_BYTE
                if pair.lease:
                    found.setdefault(pair.lease, []).append(pair.key)
            if not answer.more:
                break
            pages += 1
            limit = max(1, min(2 * limit, PAGE_KEYS_MAX, PAGE_BYTES * limit // answer.ByteSize()))
    return found, b""


async def _ask(calls: ClusterCalls, lease: int, known_keys: list[bytes], rights: Rights | None) -> _Lease:
    """Return the lease; only with `known_keys` if the cluster refuses to list its keys."""
    try:
        answer = await calls.call(method.LEASE_TIME_TO_LIVE, rpc.LeaseTimeToLiveRequest(ID=lease, keys=True))
    except EtcdError as error:
        if error.text == LeaseNotFound.text:
            return _Lease(lease, _GONE, 0, [], has_hidden_keys=False)
        if error.text != PermissionDenied.text:
            raise
        answer = await calls.call(method.LEASE_TIME_TO_LIVE, rpc.LeaseTimeToLiveRequest(ID=lease))
        return _Lease(lease, answer.TTL, answer.grantedTTL, known_keys, has_hidden_keys=True)
    # Older releases of etcd list all keys to everybody.
    keys = sorted(key for key in answer.keys if rights is None or rights.may_read(key))
    return _Lease(lease, answer.TTL, answer.grantedTTL, keys, has_hidden_keys=len(keys) < len(answer.keys))


def _read_ids(text: bytes) -> set[int]:
    """Return the IDs that a text may name. etcdctl prints them in hexadecimal with leading zeros, JSON in decimal."""
    found = set()
    for base in (16, 10) if len(text) <= ID_CHARACTERS_MAX else ():
        with suppress(ValueError):
            found.add(int(text, base))
    return found


def _has_text(lease: _Lease, text: SearchText) -> bool:
    return any(text.is_in(it) for it in (b"%016x" % lease.id, *lease.keys))


def _describe(lease: _Lease, rights: Rights | None, shown: list[bytes]) -> dict[str, Any]:
    # etcd lets everybody end a lease without keys, but nothing shows whose it is.
    may_write = rights is None or (bool(lease.keys) and all(map(rights.may_write, lease.keys)))
    return {
        "id": f"{lease.id:x}",
        "left": lease.left,
        "granted": lease.granted,
        "keys": [encode(key) for key in shown],
        "key_count": len(lease.keys),
        "keys_digest": _digest(lease.keys),
        "has_hidden_keys": lease.has_hidden_keys,
        "may_end": may_write and not lease.has_hidden_keys,
    }


def _digest(keys: list[bytes]) -> str:
    """Return a text by which the page sees that a lease has other keys, also among those that it does not show."""
    return hashlib.sha256(b"".join(b"%d:%b" % (len(key), key) for key in keys)).hexdigest()


def _find_queues(leases: Iterable[_Lease]) -> Sequence[bytes]:
    """Return the names of the queues that the leases' keys stand in."""
    names: set[bytes] = set()
    for lease in leases:
        ending = b"/%x" % lease.id
        names.update(key.removesuffix(ending) for key in lease.keys if key.endswith(ending))
    return sorted(names)


async def _read_places(calls: ClusterCalls, name: bytes) -> list[kv_pb2.KeyValue]:
    """Return a lock's holder and waiters, in the order of their arrival; none if the user may not read all keys."""
    try:
        answer = await calls.call(method.KV_RANGE, range_request(name + b"/", prefix=True))
    except EtcdError as error:
        if error.text != PermissionDenied.text:
            raise
        return []
    return sorted((pair for pair in answer.kvs if is_place(name + b"/", pair)), key=lambda pair: pair.create_revision)


def _is_lock(name: bytes, places: Sequence[kv_pb2.KeyValue]) -> bool:
    return any(pair.value for pair in places) if (name + b"/").endswith(b"/" + WORKERS) else bool(places)


def _describe_lock(name: bytes, places: Sequence[kv_pb2.KeyValue]) -> dict[str, Any]:
    marks = [_SEMAPHORE.fullmatch(pair.value) for pair in places]
    return {
        "name": encode(name),
        "limit": next((int(mark[1]) for mark in marks if mark), None),  # of a semaphore
        "places": [
            {
                "lease": f"{pair.lease:x}",
                "key": encode(pair.key),
                "value": encode(pair.value),
                "holder": encode(mark[2] or b"" if mark else pair.value),
            }
            for pair, mark in zip(places, marks, strict=True)
        ],
    }


async def revoke_lease(calls: ClusterCalls, fields: Fields) -> dict[str, Any]:
    """End a lease now; its keys are deleted."""
    await calls.call(method.LEASE_REVOKE, rpc.LeaseRevokeRequest(ID=fields.lease("lease")))
    return {}
