"""The questions. Each is independent of the others, because all are asked at once.

A name with `held` is asked while the cluster is still healthy. A name that ends in `+` requires a leader.
"""

import subprocess

from etcdkit.base.errors import TimeoutWaitAppliedIndex
from etcdkit.pb.rpc_table import RPC_BY_NAME, UNARY
from tests.compat.unhealthy.answers import over_grpc, over_http, with_etcdctl
from tests.compat.unhealthy.side import poll
from tests.support.harness import clean_environment

KEY, ABSENT = {"key": b"k"}, {"key": b"absent"}
LOCAL = KEY | {"serializable": True}
WATCH = {"create_request": KEY}
LEASE, OTHER_LEASE, HOLDER = 1, 2, 3
LATE_LEASE = 77  # granted while the member is away

# Raft drops a change of members while another one is pending, so only one is asked. The others change the state.
SKIPPED = ("Cluster/MemberAdd", "Cluster/MemberRemove", "Cluster/MemberUpdate", "Auth/AuthDisable", "Auth/AuthEnable")
OURS_ONLY = ("Traffic/Top", "Health/List")
CALLS = {name: {} for name, spec in RPC_BY_NAME.items() if spec.form == UNARY and name not in SKIPPED + OURS_ONLY} | {
    "KV/Range": KEY,
    "KV/Range serializable": LOCAL,
    "KV/Range future": LOCAL | {"revision": 9999},
    "KV/Txn": {"success": [{"request_range": KEY}]},
    "KV/Txn serializable": {"success": [{"request_range": LOCAL}]},
    "KV/Txn put": {"success": [{"request_put": {"key": b"other"}}]},
    "KV/Txn unused put": {"failure": [{"request_put": {"key": b"other"}}]},
    "KV/Txn delete": {"success": [{"request_delete_range": ABSENT}]},
    "KV/Put": {"key": b"other"},
    "KV/DeleteRange": ABSENT,
    "KV/Compact": {"revision": 9999},
    "Watch/Watch": WATCH,
    "Watch/Watch past": {"create_request": KEY | {"start_revision": 1}},
    "Lease/LeaseGrant": {"ID": LEASE, "TTL": 600},
    "Lease/LeaseRevoke": {"ID": 99},
    "Lease/LeaseTimeToLive": {"ID": LEASE},
    "Lease/LeaseTimeToLive late": {"ID": LATE_LEASE},
    "Lease/LeaseKeepAlive": {"ID": LEASE},
    "Lease/LeaseKeepAlive late": {"ID": LATE_LEASE},
    "Cluster/MemberList linearizable": {"linearizable": True},
    "Cluster/MemberPromote": {"ID": 9},
    "Maintenance/MoveLeader": {"targetID": 9},
    "Maintenance/Downgrade": {"version": "3.1"},
    "Maintenance/Snapshot": {},
    "Health/Watch": {},
    "Auth/Authenticate": {"name": b"root", "password": b"pw"},
    "Auth/RoleGrantPermission": {"name": b"absent", "perm": KEY},
    "Lock/Lock": {"name": b"free", "lease": LEASE},
    "Lock/Unlock": ABSENT,
    "Election/Campaign": {"name": b"vacant", "lease": LEASE},
    "Election/Leader": {"name": b"election"},
    "Election/Observe": {"name": b"election"},
}
HELD_STREAMS = ("Watch/Watch", "Lease/LeaseKeepAlive", "Health/Watch", "Election/Observe")
QUEUES = {"Lock/Lock": b"lock", "Election/Campaign": b"election"}
THROUGH_PROXY = ("KV/Range", "KV/Range serializable", "KV/Put", "Lease/LeaseTimeToLive", "Lock/Unlock")
PROBES = (
    "/health",
    "/health?serializable=true",
    "/health?exclude=NOSPACE",
    "/health?exclude=CORRUPT",
    "/readyz?verbose",
    "/readyz?exclude=linearizable_read",
    "/livez?verbose",
    "/metrics",
)
V2 = (
    "GET /v2/keys/k",
    "GET /v2/keys/k?quorum=true",
    "PUT /v2/keys/other?value=1",
    "GET /v2/members",
    "GET /v2/members/leader",
    "GET /v2/stats/leader",
)
GATEWAY = {
    "POST /v3/kv/range": {"key": "aw=="},
    "POST /v3/kv/deleterange": {"key": "YQ=="},
    "POST /v3/lock/unlock": {"key": "YQ=="},
    "POST /v3/lease/keepalive": {"ID": LEASE},
    "POST /v3/watch": {"create_request": {"key": "aw=="}},
}
COMMANDS = ("watch k --rev=1", f"lease keep-alive {LEASE}", "lock own --ttl=600", "elect --listen election")
FORMS = {"": False, "+": True}


async def prepare(side, *, has_auth):
    """Write what the questions need."""
    member = side.member
    side.first_term = (await side.call(member, "KV/Put", key=b"k", value=b"old")).header.raft_term
    if side.has_v2:
        lines = [line async for line in over_http(side, member.endpoint, "PUT /v2/keys/k?value=old")]
        assert lines[0].startswith("201"), lines
    for lease in (LEASE, OTHER_LEASE, HOLDER):
        await side.call(member, "Lease/LeaseGrant", ID=lease, TTL=600)
    for method, name in QUEUES.items():
        await side.call(member, method, name=name, lease=HOLDER)
    if has_auth:
        await side.call(member, "Auth/UserAdd", name=b"root", password=b"pw")
        await side.call(member, "Auth/UserGrantRole", user=b"root", role=b"root")
        await side.call(member, "Auth/AuthEnable")
        side.login = [(b"token", (await side.call(member, "Auth/Authenticate", name=b"root", password=b"pw")).token)]


async def start_proxy(side):
    command = [side.programs / "etcd", "grpc-proxy", "start", f"--endpoints={side.member.endpoint}"]
    command += [f"--listen-addr={side.proxy}", f"--advertise-client-url={side.proxy}"]
    log = side.folder / "proxy.log"
    with log.open("w") as file:
        proxy = side.enter_context(subprocess.Popen(command, stderr=file, cwd=side.folder, env=clean_environment()))
    side.callback(proxy.kill)
    await poll(lambda: "started gRPC proxy" in log.read_text())


async def hold(side):
    """Open the calls and commands that last. Return when all of them are established."""
    member, endpoint = side.member, side.member.endpoint
    for command in COMMANDS:
        side.ask(f"held etcdctl {command}", with_etcdctl(side, command.split()))
    await start_proxy(side)
    for mark, needs_leader in FORMS.items():
        for method in HELD_STREAMS:
            side.ask(f"held {method}{mark}", over_grpc(side, endpoint, method, CALLS[method], needs_leader))
        side.ask(f"held proxy Watch/Watch{mark}", over_grpc(side, side.proxy, "Watch/Watch", WATCH, needs_leader))
        request = "POST /v3/watch"
        side.ask(f"held {request}{mark}", over_http(side, endpoint, request, GATEWAY[request], needs_leader))
    await poll(lambda: all(side.answers.values()))

    mirror = ["make-mirror", "--prefix=k", "--dest-prefix=mirrored", endpoint]
    mirror += ["--dest-user=root:pw"] if side.login else []
    side.ask("held etcdctl make-mirror", with_etcdctl(side, mirror, is_silent=True))
    await wait_key(side, b"mirrored")
    for method, name in QUEUES.items():
        side.ask(f"held {method}+", over_grpc(side, endpoint, method, {"name": name, "lease": OTHER_LEASE}, True))
        await wait_key(side, b"%s/%x" % (name, OTHER_LEASE))
    for _ in range(3):  # each takes as long as a waiter's own read, after which it only watches
        await side.call(member, "KV/Range", **KEY)


async def wait_key(side, key):
    async def exists():
        return (await side.call(side.member, "KV/Range", key=key)).count

    await poll(exists)


async def check_proxy(side):
    """Its check gives a member one second, which a sound one can miss while it answers all other questions."""
    for _ in range(10):
        lines = [line async for line in over_http(side, side.proxy, "GET /health")]
        if lines[0] == "200":
            break
    for line in lines:
        yield line


async def call_when_applied(*arguments):
    """Some calls give a member one second to apply its log. As above, a sound one can miss that, so ask again."""
    for attempts_left in reversed(range(10)):
        async for line in over_grpc(*arguments):
            if attempts_left and line.endswith(TimeoutWaitAppliedIndex.text):
                break
            yield line
        else:
            return


def ask(side):
    endpoint = side.member.endpoint
    for mark, needs_leader in FORMS.items():
        for name, fields in CALLS.items():
            side.ask(name + mark, call_when_applied(side, endpoint, name.split()[0], fields, needs_leader))
        for request, body in GATEWAY.items():
            side.ask(request + mark, over_http(side, endpoint, request, body, needs_leader))
    update = {"ID": 9, "peerURLs": ["http://127.0.0.1:9"]}
    side.ask("Cluster/MemberUpdate", over_grpc(side, endpoint, "Cluster/MemberUpdate", update))
    for name in THROUGH_PROXY:
        side.ask(f"proxy {name}", call_when_applied(side, side.proxy, name.split()[0], CALLS[name]))
    side.ask("proxy GET /health", check_proxy(side))
    for path in PROBES:
        side.ask(f"metrics port {path}", over_http(side, side.metrics[side.member], f"GET {path}"))
    peer_port = side.member.running.peer_url.removeprefix("http://")
    for path in ("/version", "/members"):
        side.ask(f"peer port {path}", over_http(side, peer_port, f"GET {path}"))
    # With its v2 API, upstream's client port has an older /health, and neither /livez nor /readyz.
    for request in V2 if side.has_v2 else [f"GET {path}" for path in PROBES]:
        side.ask(request, over_http(side, endpoint, request))
