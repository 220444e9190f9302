"""Two nodes of Patroni with PostgreSQL, and an application that writes to the primary. Both begin at etcd's leader."""

import asyncio
import http.client
import json
import re
from contextlib import AsyncExitStack, asynccontextmanager, closing
from functools import partial

from tests.clients.patroni_node import PatroniNode, database_folder, install_patroni
from tests.compare.cluster import LEADER
from tests.compare.leader import FOLLOWERS
from tests.programs.network import ClientLinks
from tests.programs.timing import in_background, measure_outage, measure_wait, poll
from tests.support.patience import PATIENCE_SECONDS

# Patroni 4 recognizes a stale member by its Raft term.
VERSION = "4.1.6"
# The default TTL, with the longest retry that it allows: a primary can survive each fault.
TIMES = {"ttl": 30, "loop_wait": 2, "retry_timeout": 14}
# What Patroni logs if it changes a role, or gives up a request.
NOTABLE = re.compile(
    r"Demoting self \(.*\)|promoted self to leader|Error communicating with DCS|failed to update leader lock"
    r"|Unexpected exception"
)


def prepare_patroni(api):
    return partial(running_patroni, install_patroni(VERSION), api)


def request(node, method, path, body):
    """Use the REST API, because patronictl fails if its first endpoint is down."""
    with closing(http.client.HTTPConnection("127.0.0.1", node.rest_port, timeout=PATIENCE_SECONDS)) as connection:
        connection.request(method, path, json.dumps(body))
        response = connection.getresponse()
        assert response.status == 200, f"{path}: {response.read().decode()}"


def takes_writes(node):
    try:
        node.sql("select txid_current()")  # only a primary can assign one
    except RuntimeError:
        return False
    return True


class PatroniLoad:
    def __init__(self, trial, links, nodes):
        self._trial = trial
        self._links = links
        self._nodes = nodes
        self._primary, self._replica = nodes

    async def begin(self):
        async with self._links.unreachable(*FOLLOWERS):
            self._primary.start()
            await poll(lambda: takes_writes(self._primary))
            self._replica.start()
            await poll(self._replicates)

    def _replicates(self):
        return sorted(self._primary.roles().values()) == [("leader", "running"), ("replica", "streaming")]

    def write(self):
        writable = [node for node in self._nodes if takes_writes(node)]
        if len(writable) == 2 and takes_writes(writable[0]):  # again, because a switchover may lie between the two
            self._trial.outcome.harms.add("there are two primaries")
        return bool(writable)

    async def change_state(self):
        """Switch over. The member that is cut off still has the name of the old primary."""
        old, new = self._primary, self._replica
        async with self._links.unreachable(LEADER):
            await asyncio.to_thread(request, old, "POST", "/switchover", {"leader": old.name, "candidate": new.name})
            self._primary, self._replica = new, old
            await poll(self._replicates)

    async def visit_stale_member(self):
        """The other members are out of reach, for much less than Patroni's retry timeout."""
        for _ in range(2):  # a node that is just writing reads nothing there
            await asyncio.sleep(4)
            async with self._links.unreachable(*FOLLOWERS):
                await asyncio.sleep(4)

    async def finish(self):
        trial = self._trial
        await asyncio.sleep(TIMES["ttl"] + 2)  # a key that is not renewed has expired by then
        waits = {"after: the replica streams": poll(self._replicates), "after: both see a change": self._reconfigure()}
        trial.outcome.expected |= set(waits)
        await asyncio.gather(*(measure_wait(trial, name, wait) for name, wait in waits.items()))
        for node in self._nodes:
            trial.outcome.symptoms |= {f"{node.name}: {text}" for text in NOTABLE.findall(node.log_path.read_text())}

    async def _reconfigure(self):
        name, value = "maximum_lag_on_failover", 4_000_000
        await asyncio.to_thread(request, self._primary, "PATCH", "/config", {name: value})
        await poll(lambda: all((node.says("/config") or {}).get(name) == value for node in self._nodes))


@asynccontextmanager
async def running_patroni(programs, api, trial, board):
    async with AsyncExitStack() as stack:
        folder = stack.enter_context(database_folder(programs))
        links = ClientLinks(board.members)
        await links.start()
        stack.push_async_callback(links.close)
        store = {api: {"hosts": links.endpoints, "use_proxies": True}}
        nodes = [PatroniNode(folder, name, programs, store, **TIMES) for name in ("one", "two")]
        for node in nodes:
            node.log_path = trial.folder / node.log_path.name
            stack.push_async_callback(asyncio.to_thread, node.stop)
        load = PatroniLoad(trial, links, nodes)
        await load.begin()
        async with in_background(measure_outage(trial, "during: SQL write", partial(asyncio.to_thread, load.write))):
            yield load
