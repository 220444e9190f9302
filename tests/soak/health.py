"""What operators look at must stay quiet while a member restarts: doctor, and the alert about unreachable members."""

import asyncio
import json
import subprocess
from contextlib import asynccontextmanager

from etcdkit.admin.member_metrics import fetch_metrics, parse_metrics
from tests.soak.cluster import CALL_SECONDS
from tests.support.harness import clean_environment
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, until

# Hashes would block an upstream member, and the others are about the set-up or the speed of a test.
SKIP = "--skip=hashes,authentication,certificates,syncs"
ABOUT_MEMBERS = {"quorum", "commits", "agreement", "members"}
PAUSE_SECONDS = 1


@asynccontextmanager
async def watching_health(cluster):
    """During the block, doctor finds nothing critical. Afterwards, it and the alert must see all members again."""
    is_over = asyncio.Event()

    async def keep_examining():
        while not is_over.is_set():
            await asyncio.to_thread(examine, cluster)
            await asyncio.sleep(PAUSE_SECONDS)

    async with asyncio.TaskGroup() as tasks:
        tasks.create_task(keep_examining())
        yield
        is_over.set()
    await until(lambda: asyncio.to_thread(is_whole, cluster), pause_seconds=PAUSE_SECONDS)


def examine(cluster):
    """Return the checks that warn."""
    flags = [
        f"--endpoints={cluster.endpoints}",
        f"--command-timeout={CALL_SECONDS}s",
        f"--dial-timeout={CALL_SECONDS}s",
    ]
    command = [ours_binary("etcdctl"), *flags, *cluster.ctl_flags, "doctor", "-w=json", SKIP]
    done = subprocess.run(command, env=clean_environment(), capture_output=True, text=True, check=False)
    assert done.returncode in (0, 1) and done.stdout, done.stdout + done.stderr
    return {finding["check"] for finding in json.loads(done.stdout)["findings"]}


def is_whole(cluster):
    """EtcdkitMemberUnreachable ignores the failed sends to an active peer. Upstream may count a removed one, too."""
    for member in cluster.members:
        page = fetch_metrics(member.client_url, cluster.tls.context(), seconds=PATIENCE_SECONDS)
        if sum(parse_metrics(page.body).get("etcd_network_active_peers", {}).values()) < len(cluster.members) - 1:
            return False
    return not examine(cluster) & ABOUT_MEMBERS
