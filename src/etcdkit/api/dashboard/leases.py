"""Leases with the time that they have left, and the locks and elections that hang on them.

A lock is a queue of keys `name/<lease in hexadecimal>`; the one that was created first has it. So do `etcdctl lock`,
the Lock and Election services, and Go's package concurrency. A semaphore of the Python client has its limit in the
values of these keys.
"""

from __future__ import annotations

import asyncio
import re
from collections.abc import Iterable, Sequence
from typing import Any, Final

from etcdkit.api.dashboard.calls import ClusterCalls
from etcdkit.api.dashboard.fields import INT64_MAX, Fields, encode
from etcdkit.base.errors import EtcdError, LeaseNotFound, PermissionDenied
from etcdkit.client.aio.places import is_place
from etcdkit.client.rpc import method
from etcdkit.client.rpc.request import range_request
from etcdkit.pb import rpc_pb2 as rpc

LEASES_MAX: Final = 200
# Each lease costs a call to the leader.
LEASES_SEARCHED_MAX: Final = 1000
KEYS_SHOWN_MAX: Final = 20
# A lease that expired while it was asked for.
_GONE: Final = -1
_SEMAPHORE: Final = re.compile(rb"semaphore of ([1-9][0-9]{0,8})")


async def list_leases(calls: ClusterCalls, fields: Fields) -> dict[str, Any]:
    """Return up to LEASES_MAX leases, those that end first at the top, and the queues. With `lease`, only that one."""
    if fields.text("lease"):
        ids = [fields.id("lease", most=INT64_MAX)]
    else:
        ids = [lease.ID for lease in (await calls.call(method.LEASE_LEASES, rpc.LeaseLeasesRequest())).leases]
    found: list[rpc.LeaseTimeToLiveResponse] = []
    hidden: set[int] = set()
    for start in range(0, min(len(ids), LEASES_SEARCHED_MAX), LEASES_MAX):
        found += await asyncio.gather(*(_ask(calls, lease, hidden) for lease in ids[start : start + LEASES_MAX]))
    living = sorted((answer for answer in found if answer.TTL != _GONE), key=lambda answer: (answer.TTL, answer.ID))
    names = [] if fields.text("lease") else _find_queues(living)
    queues = await asyncio.gather(*(_read_queue(calls, name) for name in names))
    return {
        "count": len(ids),
        "searched": len(found) - len(hidden),  # the leases among whose keys locks were looked for
        "leases": [{**_describe(answer), "has_hidden_keys": answer.ID in hidden} for answer in living[:LEASES_MAX]],
        "locks": [queue for queue in queues if queue is not None],
    }


async def _ask(calls: ClusterCalls, lease: int, hidden: set[int]) -> rpc.LeaseTimeToLiveResponse:
    """Return the lease; without its keys if the user may not read one of them, and then add it to `hidden`."""
    try:
        return await calls.call(method.LEASE_TIME_TO_LIVE, rpc.LeaseTimeToLiveRequest(ID=lease, keys=True))
    except EtcdError as error:
        if error.text == LeaseNotFound.text:
            return rpc.LeaseTimeToLiveResponse(ID=lease, TTL=_GONE)
        if error.text != PermissionDenied.text:
            raise
    hidden.add(lease)
    return await calls.call(method.LEASE_TIME_TO_LIVE, rpc.LeaseTimeToLiveRequest(ID=lease))


def _describe(answer: rpc.LeaseTimeToLiveResponse) -> dict[str, Any]:
    return {
        "id": f"{answer.ID:x}",
        "left": answer.TTL,
        "granted": answer.grantedTTL,
        "keys": [encode(key) for key in answer.keys[:KEYS_SHOWN_MAX]],
        "key_count": len(answer.keys),
    }


def _find_queues(leases: Iterable[rpc.LeaseTimeToLiveResponse]) -> Sequence[bytes]:
    """Return the names of the queues that the leases' keys stand in."""
    names: set[bytes] = set()
    for lease in leases:
        ending = b"/%x" % lease.ID
        names.update(key.removesuffix(ending) for key in lease.keys if key.endswith(ending))
    return sorted(names)


async def _read_queue(calls: ClusterCalls, name: bytes) -> dict[str, Any] | None:
    """Return who holds a lock and who waits, in the order of their coming."""
    answer = await calls.call(method.KV_RANGE, range_request(name + b"/", prefix=True))
    places = [pair for pair in answer.kvs if is_place(name + b"/", pair)]
    if not places:
        return None
    places.sort(key=lambda pair: pair.create_revision)
    marks = [mark for pair in places if (mark := _SEMAPHORE.fullmatch(pair.value))]
    return {
        "name": encode(name),
        "limit": int(marks[0][1]) if marks else None,  # of a semaphore
        "places": [
            {"lease": f"{pair.lease:x}", "value": encode(pair.value), "key": encode(pair.key)} for pair in places
        ],
    }


async def revoke_lease(calls: ClusterCalls, fields: Fields) -> dict[str, Any]:
    """End a lease now; its keys are deleted."""
    await calls.call(method.LEASE_REVOKE, rpc.LeaseRevokeRequest(ID=fields.id("lease", most=INT64_MAX)))
    return {}
