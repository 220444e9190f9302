"""What the campaigns of the client and of its services share."""

import os
import time
from typing import Final

from etcdkit import EtcdError
from tests.support.machine import go_etcd
from tests.support.patience import PATIENCE_SECONDS
from tests.support.reference import reference_binary

# As a step of the gate, a campaign has a core to itself, so it also checks how long things take.
IS_LONG: Final = "ETCDKIT_CLIENT_ROUNDS" in os.environ
HAS_ALL_SETTINGS: Final = bool(os.environ.get("ETCDKIT_ALL_SETTINGS"))

# Between two rounds of a worker: it bounds the load.
REST_SECONDS: Final = 0.1


def surely(call):
    """A write may meet an election."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while True:
        try:
            return call()
        except EtcdError:
            if time.monotonic() > deadline:
                raise
        time.sleep(REST_SECONDS)


def find_leader(cluster, client):
    """As a client sees it; during an election, any member."""
    leader = client.maintenance.status().leader_id
    name = next((member.name for member in client.cluster.members() if member.id == leader), None)
    return next((member for member in cluster.members if member.name == name), cluster.members[0])


def find_executable(program):
    if program == "ours":
        return ""
    return str(reference_binary("etcd") if program == "real" else go_etcd(program) / "etcd")
