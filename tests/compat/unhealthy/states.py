"""The states. Each function gets a healthy side, whose member follows, unless the name begins with `leader`."""

import asyncio
import subprocess

from etcdkit.base.errors import EtcdError
from tests.compat.unhealthy.questions import HOLDER, LATE_LEASE
from tests.compat.unhealthy.side import KEPT_ENTRIES, poll
from tests.support.harness import clean_environment
from tests.support.patience import PATIENCE_SECONDS


async def healthy(side):
    """Shows which differences have nothing to do with a fault."""


async def just_cut_off(side):
    await side.links.cut([(0, 1), (1, 0), (0, 2), (2, 0)])


async def no_quorum(side):
    await just_cut_off(side)
    await poll(lambda: side.answers["held Watch/Watch+"][-1].startswith("end"))


async def quorum_returned(side):
    await no_quorum(side)
    await side.links.heal()
    await asyncio.to_thread(side.member.wait_until_healthy)
    await side.call(side.member, "Lease/LeaseRevoke", ID=HOLDER)


async def catching_up(side):
    await no_quorum(side)
    await _leave_behind(side)
    await side.links.heal()
    await poll(lambda: side.find_leader(side.member))


async def caught_up(side):
    await catching_up(side)
    side.links.holds_snapshots = False
    await asyncio.to_thread(side.member.wait_until_healthy)
    await side.call(side.member, "KV/Put", key=b"other")


async def restarted(side):
    await stopped(side)
    await side.let_lead(side.others[1])
    await asyncio.to_thread(side.member.start)


async def restarted_catching_up(side):
    await stopped(side)
    await _leave_behind(side)
    await _start_until(side.member, "elected leader")


async def restarted_alone(side):
    await stopped(side)
    await just_cut_off(side)
    await _start_until(side.member, "serving peer traffic")


async def learner(side):
    new = side.members[3]
    added = await _change_members(side, "Cluster/MemberAdd", peerURLs=[new.peer_url], isLearner=True)
    side.ids[new] = added.member.ID
    for member in side.cluster.members:  # the learner exits if the one that it asks has not applied that yet
        await side.call(member, "KV/Range", key=b"k")
    side.cluster.members.append(new)
    new.initial_cluster = side.cluster.list_peers()
    new.flags.append("--initial-cluster-state=existing")
    await _start_until(new, "ready to serve client requests")
    side.member = new


async def nospace(side):
    await _raise_alarm(side, "NOSPACE", side.others[1])


async def other_corrupt(side):
    await _raise_alarm(side, "CORRUPT", side.others[1])


async def corrupt(side):
    await _raise_alarm(side, "CORRUPT", side.member)


async def removed(side):
    await _change_members(side, "Cluster/MemberRemove", ID=side.ids[side.member])
    await _wait_exit(side)


async def removed_and_restarted(side):
    await stopped(side)
    await _change_members(side, "Cluster/MemberRemove", ID=side.ids[side.member])
    side.member.start(wait=False)
    await _wait_exit(side)


async def stopped(side):
    side.member.running.process.terminate()
    await _wait_exit(side)


async def stopped_without_quorum(side):
    await no_quorum(side)
    await stopped(side)


async def restored(side):
    member, file = side.member, side.folder / "backup.db"
    user = ["--user=root:pw"] if side.login else []
    await _run(side, "etcdctl", f"--endpoints={member.endpoint}", *user, "snapshot", "save", file)
    for each in side.cluster.members:
        each.kill()
    member.data_dir, member.initial_cluster = side.folder / "restored.etcd", f"{member.name}={member.peer_url}"
    flags = [f"--data-dir={member.data_dir}", f"--name={member.name}", f"--initial-cluster={member.initial_cluster}"]
    flags += [f"--initial-advertise-peer-urls={member.peer_url}", f"--initial-cluster-token={side.cluster.token}"]
    await _run(side, "etcdutl", "snapshot", "restore", file, "--bump-revision=100", "--mark-compacted", *flags)
    await asyncio.to_thread(member.start)


async def _leave_behind(side):
    """The others go on in a new term, so far that the member needs a snapshot. That one is held back."""
    side.links.holds_snapshots = True
    leader = side.others[1]
    await side.let_lead(leader)
    await side.call(leader, "KV/Put", key=b"k", value=b"new")
    await side.call(leader, "Lease/LeaseGrant", ID=LATE_LEASE, TTL=600)
    # Upstream compacts its log as it saves a snapshot, but only 3.5 logs that.
    before = leader.count("saved snapshot")
    while leader.count("saved snapshot") < before + 4:
        await asyncio.gather(*(side.call(leader, "KV/Put", key=b"other") for _ in range(2 * KEPT_ENTRIES)))


async def _start_until(member, text):
    before = member.count(text)
    member.start(wait=False)
    await poll(lambda: member.count(text) > before)


async def _wait_exit(side):
    status = await asyncio.to_thread(side.member.running.process.wait, PATIENCE_SECONDS)
    side.answers["exit status"] = [f"end: {status}"]


async def _raise_alarm(side, alarm, named):
    await side.call(side.member, "Maintenance/Alarm", action="ACTIVATE", memberID=side.ids[named], alarm=alarm)


async def _change_members(side, method, **fields):
    async with asyncio.timeout(PATIENCE_SECONDS):
        while True:
            try:
                return await side.call(side.others[0], method, **fields)
            except EtcdError as error:  # until the members have been connected for 5 s
                assert error.text == "etcdserver: unhealthy cluster"
                await asyncio.sleep(0.5)


async def _run(side, program, *words):
    command = [side.programs / program, *words]
    await asyncio.to_thread(subprocess.run, command, env=clean_environment(), check=True, timeout=PATIENCE_SECONDS)


# CI runs these.
MAIN_STATES = {
    "no_quorum": no_quorum,
    "leader_catching_up": catching_up,
    "restarted_alone": restarted_alone,
    "other_corrupt": other_corrupt,
}
STATES = MAIN_STATES | {
    "healthy": healthy,
    "just_cut_off": just_cut_off,
    "leader_just_cut_off": just_cut_off,
    "quorum_returned": quorum_returned,
    "caught_up": caught_up,
    "restarted": restarted,
    "restarted_catching_up": restarted_catching_up,
    "learner": learner,
    "nospace": nospace,
    "corrupt": corrupt,
    "removed": removed,
    "removed_and_restarted": removed_and_restarted,
    "stopped": stopped,
    "stopped_without_quorum": stopped_without_quorum,
    "restored": restored,
}
