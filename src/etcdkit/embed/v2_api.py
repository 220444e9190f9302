"""Builds the handlers of the v2 API for a server."""

import time
from collections.abc import Sequence
from functools import partial
from typing import NamedTuple

from starlette.routing import BaseRoute

from etcdkit.api.traffic.traffic import Traffic
from etcdkit.api.v2.access import V2Access
from etcdkit.api.v2.app import v2_routes
from etcdkit.api.v2.auth import AuthHandler
from etcdkit.api.v2.auth_store import AuthStoreV2
from etcdkit.api.v2.keys import KeysHandler
from etcdkit.api.v2.leader_since import LeaderSince
from etcdkit.api.v2.members import MembersHandler
from etcdkit.api.v2.stats import StatsHandler
from etcdkit.embed.settings.config import Config
from etcdkit.embed.v2_guard import is_v2_closed, is_v2_served
from etcdkit.server.requests.recheck import never_permitted
from etcdkit.server.server import Server


class V2Api(NamedTuple):
    """The v2 API. `keys` is also one of the routes."""

    routes: Sequence[BaseRoute] = ()
    keys: KeysHandler | None = None


def build_v2_api(server: Server, config: Config, leader_since: LeaderSince, traffic: Traffic) -> V2Api:
    """Return the API. It is empty from --v2-deprecation=write-only on: 3.5 refuses to start with both."""
    if not is_v2_served(config):
        return V2Api()
    v2store = server.state.v2store
    auth = AuthStoreV2(server.v2_keys, v2store, server.passwords, server.log, never_permitted)
    is_closed = partial(is_v2_closed, server, config)
    access = V2Access(auth, server.log, are_names_users=config.client_cert_auth, is_closed=is_closed)
    server.budget.is_v2_closed = is_closed
    traffic.is_v2_protected = lambda: access.is_checked
    members = MembersHandler(
        server.membership,
        server.cluster.reconfiguration,
        server.leader,
        access,
        is_authentication_on=lambda: server.auth.is_enabled,
    )
    stats = StatsHandler(server.raft, server.membership, v2store, server.peers.network, leader_since, time.time_ns)
    keys = KeysHandler(server.v2_keys, access, server.cluster_id, v2store.watchers, server.auth.open_streams)
    return V2Api(v2_routes(keys, members, stats, AuthHandler(auth, access, server.cluster_id), traffic), keys)
