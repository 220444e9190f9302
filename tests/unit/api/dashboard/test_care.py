import subprocess
from pathlib import Path

import pytest

from etcdkit.api.dashboard import care
from etcdkit.api.dashboard.member_calls import MemberCalls
from etcdkit.api.dashboard.members import list_members
from etcdkit.base.errors import Compacted, EtcdError
from etcdkit.client.rpc import method
from etcdkit.pb import rpc_pb2 as rpc
from tests.unit.api.dashboard.one_member import fields, with_member


def test_space(tmp_path: Path) -> None:
    async def scenario(calls: MemberCalls) -> None:
        await care.compact(calls, fields(revision=3))
        with pytest.raises(EtcdError, match=Compacted.text):
            await calls.call(method.KV_RANGE, rpc.RangeRequest(key=b"a", revision=2))
        (member,) = await list_members(calls)
        await care.defragment(calls, fields(member=f"{member.ID:x}"))

    with_member(tmp_path, scenario, b"a", b"b", b"c")


def test_alarms(tmp_path: Path) -> None:
    async def scenario(calls: MemberCalls) -> None:
        raised = rpc.AlarmRequest(action=rpc.AlarmRequest.ACTIVATE, memberID=7, alarm=rpc.NOSPACE)
        await calls.call(method.MAINTENANCE_ALARM, raised)
        assert await care.clear_alarms(calls, fields()) == {"cleared": 1}
        assert await care.clear_alarms(calls, fields()) == {"cleared": 0}

    with_member(tmp_path, scenario)


def test_members(tmp_path: Path) -> None:
    async def scenario(calls: MemberCalls) -> None:
        with pytest.raises(EtcdError, match="needs a name and a peer URL"):
            await care.add_member(calls, fields(name="m2", peer_urls="10.0.0.2"))
        added = await care.add_member(calls, fields(name="m2", peer_urls="http://10.0.0.2:2380", is_learner=True))
        assert "--initial-cluster-state=existing" in added["flags"]
        (cluster,) = [flag for flag in added["flags"] if flag.startswith("--initial-cluster=")]
        assert cluster.startswith("--initial-cluster=default=") or "m2=http://10.0.0.2:2380," in cluster
        with pytest.raises(EtcdError, match="can only promote a learner member which is in sync"):
            await care.promote_member(calls, fields(member=added["member"]))
        with pytest.raises(EtcdError):
            await care.move_leader(calls, fields(member=added["member"]))
        await care.remove_member(calls, fields(member=added["member"]))
        assert len(await list_members(calls)) == 1

    with_member(tmp_path, scenario)


def test_a_shell_reads_the_suggested_command_as_its_flags(tmp_path):
    async def scenario(calls):
        for name in ("a,b", "a=b"):
            with pytest.raises(EtcdError, match="a comma or an equals sign"):
                await care.add_member(calls, fields(name=name, peer_urls="http://127.0.0.1:9", is_learner=True))
        name = "Ann's $HOME; `echo m` *"
        added = await care.add_member(calls, fields(name=name, peer_urls="http://[::1]:9", is_learner=True))
        script = 'etcd() { printf "%s\\n" "$@"; }\n' + added["command"]
        printed = subprocess.run(["sh", "-c", script], cwd=tmp_path, capture_output=True, text=True, check=True)
        assert printed.stdout.splitlines() == added["flags"] and f"--name={name}" in added["flags"]

    with_member(tmp_path, scenario)
