"""The overview of a cluster, as `etcdctl dashboard` serves it."""

import asyncio
import contextlib

from etcdkit.api.dashboard.fields import Fields
from etcdkit.api.dashboard.members import overview
from etcdkit.cli.common.flags import FlagSet
from etcdkit.cli.etcdctl.dashboard.forwarder import Forwarder
from etcdkit.cli.etcdctl.session import Session
from etcdkit.cli.etcdctl.table import ROOT, flags_of
from tests.support.patience import PATIENCE_SECONDS


def overview_of_etcdctl(endpoints):
    async def ask():
        flags = FlagSet(flags_of([ROOT])).parse([f"--endpoints={endpoints}", f"--command-timeout={PATIENCE_SECONDS}s"])
        async with contextlib.AsyncExitStack() as stack:
            forwarder = Forwarder(Session(flags, {}))
            stack.push_async_callback(forwarder.close)
            return await overview(forwarder, Fields({}))

    return asyncio.run(ask())


def verdict_of_etcdctl(endpoints):
    return overview_of_etcdctl(endpoints)["verdict"]["text"]
