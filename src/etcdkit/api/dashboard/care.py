"""Work on the cluster: compaction, defragmentation, leader, alarms, members. The page says first what each means."""

import shlex
from typing import Any, Final

from etcdkit.api.dashboard.calls import ClusterCalls
from etcdkit.api.dashboard.fields import Fields
from etcdkit.api.dashboard.members import find_answering_member, list_members
from etcdkit.base.errors import INVALID_ARGUMENT, EtcdError
from etcdkit.client.rpc import method
from etcdkit.pb import rpc_pb2 as rpc

_URL_BEGINNINGS: Final = ("http://", "https://", "unix://", "unixs://")


async def compact(calls: ClusterCalls, fields: Fields) -> dict[str, Any]:
    """Forget the history before a revision. Return once it is gone, so that a defragmentation frees its space."""
    await calls.call(method.KV_COMPACT, rpc.CompactionRequest(revision=fields.number("revision"), physical=True))
    return {}


async def defragment(calls: ClusterCalls, fields: Fields) -> dict[str, Any]:
    """Give a member's free space back to its disk."""
    member = await find_answering_member(calls, fields)
    await calls.call(method.MAINTENANCE_DEFRAGMENT, rpc.DefragmentRequest(), member)
    return {}


async def move_leader(calls: ClusterCalls, fields: Fields) -> dict[str, Any]:
    """Make another member the leader. Only the leader itself takes this request."""
    target = fields.id("member")
    status = await calls.call(method.MAINTENANCE_STATUS, rpc.StatusRequest())
    leader = next((member for member in await list_members(calls) if member.ID == status.leader), None)
    if leader is None:
        raise EtcdError("the cluster has no leader", INVALID_ARGUMENT)
    await calls.call(method.MAINTENANCE_MOVE_LEADER, rpc.MoveLeaderRequest(targetID=target), leader)
    return {}


async def clear_alarms(calls: ClusterCalls, fields: Fields) -> dict[str, Any]:
    """Disarm the alarms that are raised; return how many."""
    raised = (await calls.call(method.MAINTENANCE_ALARM, rpc.AlarmRequest(action=rpc.AlarmRequest.GET))).alarms
    for alarm in raised:
        request = rpc.AlarmRequest(action=rpc.AlarmRequest.DEACTIVATE, memberID=alarm.memberID, alarm=alarm.alarm)
        await calls.call(method.MAINTENANCE_ALARM, request)
    return {"cleared": len(raised)}


async def add_member(calls: ClusterCalls, fields: Fields) -> dict[str, Any]:
    """Make a member known before it starts; return the settings that it must be started with."""
    urls = [url.strip() for url in fields.text("peer_urls").split(",") if url.strip()]
    name = fields.text("name").strip()
    if not name or not urls or not all(url.startswith(_URL_BEGINNINGS) for url in urls):
        raise EtcdError("a member needs a name and a peer URL such as http://10.0.0.4:2380", INVALID_ARGUMENT)
    if "," in name or "=" in name:
        raise EtcdError("--initial-cluster cannot contain a name with a comma or an equals sign", INVALID_ARGUMENT)
    # etcd does not learn the name before the member starts, and then --initial-cluster would make one member of both.
    if any(member.name == name for member in await list_members(calls)):
        raise EtcdError(f"a member has the name {name} already: choose another, or remove it first", INVALID_ARGUMENT)
    answer = await calls.call(
        method.CLUSTER_MEMBER_ADD, rpc.MemberAddRequest(peerURLs=urls, isLearner=fields.flag("is_learner"))
    )
    known = [
        f"{name if member.ID == answer.member.ID else member.name}={url}"
        for member in answer.members
        for url in member.peerURLs
        if member.name or member.ID == answer.member.ID
    ]
    flags = {
        "name": name,
        "initial-advertise-peer-urls": ",".join(urls),
        "initial-cluster": ",".join(known),
        "initial-cluster-state": "existing",
    }
    words = [f"--{flag}={value}" for flag, value in flags.items()]
    command = " \\\n  ".join(shlex.quote(word) for word in ("etcd", *words))
    return {"member": f"{answer.member.ID:x}", "flags": words, "command": command}


async def remove_member(calls: ClusterCalls, fields: Fields) -> dict[str, Any]:
    await calls.call(method.CLUSTER_MEMBER_REMOVE, rpc.MemberRemoveRequest(ID=fields.id("member")))
    return {}


async def promote_member(calls: ClusterCalls, fields: Fields) -> dict[str, Any]:
    """Let a learner vote."""
    await calls.call(method.CLUSTER_MEMBER_PROMOTE, rpc.MemberPromoteRequest(ID=fields.id("member")))
    return {}
