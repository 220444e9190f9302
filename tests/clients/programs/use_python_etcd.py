"""What the PyPI package `python-etcd` can do, once each, against the member at host and port given as arguments.

It speaks the v2 API. Dates, times to live and random ids are not told.
"""

import sys
from concurrent.futures import ThreadPoolExecutor
from itertools import islice
from typing import Any

import etcd
import etcd.auth

from tests.clients.programs.telling import WAIT_SECONDS, say, say_error, wait_for

NODE_FIELDS = ("key", "value", "dir", "createdIndex", "modifiedIndex")
# The store remembers 1,000 events.
EVENTS_KEPT = 1000


def seen(result: Any) -> list[Any]:
    """Return what a result holds: of its node, and of the one before it."""
    before = getattr(result, "_prev_node", None)
    told = [result.action, *(getattr(result, name) for name in NODE_FIELDS), result.newKey, result.ttl is not None]
    return [*told, getattr(result, "etcd_index", None), before and seen(before)]


def keys_and_values(client: Any) -> None:
    say("set", seen(client.write("/k/a", "1")), seen(client.set("/k/a", "2")), seen(client.set("k/ü +&=%", "ü\n+")))
    say("get", seen(client.get("/k/a")), client.get("/k/ü +&=%").value, "/k/a" in client, "/k/none" in client)
    say("with time", seen(client.write("/k/short", "1", ttl=100)), 0 < client.read("/k/short").ttl <= 100)
    say("refreshed", seen(client.refresh("/k/short", ttl=200)), 100 < client.read("/k/short").ttl <= 200)
    say("quorum", seen(client.read("/k/a", quorum=True)))
    say("deleted", seen(client.delete("/k/a")), seen(client.pop("/k/short")))
    client.write("/k/brief", "1", ttl=1)
    wait_for(lambda: "/k/brief" not in client)
    say_error("no key", lambda: client.read("/k/none"))
    say_error("bad time", lambda: client.write("/k/a", "1", ttl="soon"))
    say_error("root", lambda: client.write("/", "1"))


def directories(client: Any) -> None:
    say("made", seen(client.write("/d", None, dir=True)), seen(client.write("/d/e", None, dir=True, ttl=100)))
    say_error("made again", lambda: client.write("/d", None, dir=True, prevExist=False))
    for name in ("b", "a", "e/c"):
        client.write(f"/d/{name}", name)
    client.write("/d/_hidden", "1")
    tree = client.read("/d", recursive=True, sorted=True)
    say("tree", [node.key for node in tree.get_subtree()], [node.key for node in tree.leaves])
    say("not recursive", [node.key for node in client.read("/d", sorted=True).children])
    say("in order", *(seen(client.write("/d/queue", text, append=True)) for text in "xy"))
    say("refreshed", seen(client.refresh("/d/e", ttl=200)))
    say_error("a directory's value", lambda: client.write("/d/e", "1"))
    say_error("below a key", lambda: client.write("/d/a/b", "1"))
    say_error("not empty", lambda: client.delete("/d/e", dir=True))
    say_error("no key but a directory", lambda: client.delete("/d/e"))
    say("removed", seen(client.delete("/d", recursive=True)))


def comparisons(client: Any) -> None:
    first = client.write("/c/a", "1", prevExist=False)
    say_error("exists", lambda: client.write("/c/a", "1", prevExist=False))
    say("swapped", seen(client.test_and_set("/c/a", "2", "1")))
    say_error("other value", lambda: client.test_and_set("/c/a", "3", "1"))
    say_error("other index", lambda: client.write("/c/a", "3", prevIndex=first.modifiedIndex))
    read = client.read("/c/a")
    read.value = "4"
    say("updated", seen(client.update(read)))
    say_error("updated late", lambda: client.update(read))
    say_error("deleted late", lambda: client.delete("/c/a", prevValue="1"))
    say("deleted", seen(client.delete("/c/a", prevValue="4")))
    say_error("updated nothing", lambda: client.write("/c/a", "1", prevExist=True))


def watches(client: Any) -> None:
    start = client.write("/w/a", "0").modifiedIndex
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(client.watch, "/w/a", timeout=WAIT_SECONDS)
        wait_for(lambda: client.store_stats["watchers"] == 1)
        client.set("/w/a", "1")
        say("awaited", waiting.result().action, waiting.result().key, waiting.result().value)
    client.delete("/w", recursive=True)
    say("earlier", seen(client.watch("/w/a", index=start)), seen(client.watch("/w/a", index=start + 1)))
    start = client.write("/w/b", "0").modifiedIndex
    for number in range(3):
        client.write(f"/w/b{number}", "x" * 10_000 * number)
    events = islice(client.eternal_watch("/w", index=start, recursive=True), 4)
    say("all of them", [(event.key, len(event.value)) for event in events])
    say_error("nothing comes", lambda: client.watch("/w/none", timeout=0.2))
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda number: client.set("/w/many", str(number)), range(EVENTS_KEPT)))
    say_error("forgotten", lambda: client.watch("/w", index=start, recursive=True))


def locks(client: Any) -> None:
    lock, other = etcd.Lock(client, "resource"), etcd.Lock(client, "resource")
    say("locked", lock.acquire(lock_ttl=100), lock.is_acquired, lock.lock_key)
    say("other", other.acquire(blocking=False, lock_ttl=100), other.is_acquired, other.lock_key)
    say("renewed", lock.acquire(lock_ttl=200))
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(other.acquire, lock_ttl=100)
        say("released", lock.release(), waiting.result(), lock.is_acquired, other.is_acquired)
    say("forgotten", other.acquire(lock_ttl=1))
    wait_for(lambda: not other.is_acquired)
    with etcd.Lock(client, "resource") as held:
        say("again", held.is_acquired)


def cluster(client: Any) -> None:
    say("members", client.machines, client.members, client.leader)
    say("version", *(type(text).__name__ for text in (client.version, client.cluster_version)))
    own = client.stats
    for changing in ("startTime", "recvAppendRequestCnt", "sendAppendRequestCnt"):
        own.pop(changing)
    say("stats", own.pop("leaderInfo")["leader"], own)
    say("leader's", client.leader_stats)
    counts = client.store_stats
    # Requests that came while something was awaited are as many as the machine was slow.
    say("store's", sorted(counts), counts["createFail"], counts["compareAndSwapFail"], counts["watchers"])


def other_members(client: Any) -> None:
    several = etcd.Client(
        host=(("127.0.0.1", 1), (client.host, client.port)), allow_reconnect=True, read_timeout=WAIT_SECONDS
    )
    say("found", several.base_uri == client.base_uri, several.read("/").dir)


def users(client: Any) -> None:
    root = etcd.auth.EtcdUser(client, "root")
    root.password = "rootpw"
    say_error("root", root.write)
    role = etcd.auth.EtcdRole(client, "some")
    role.acls = {"/u/*": "RW", "/read": "R"}
    role.write()
    role.read()
    say("role", sorted(role.acls.items()), sorted(other["role"] for other in role.names))
    user = etcd.auth.EtcdUser(client, "user")
    user.password, user.roles = "pw", ["some"]
    say_error("user", user.write)
    say("users", sorted(other["user"] for other in user.names))
    say_error("read", user.read)
    auth = etcd.auth.Auth(client)
    say("off", auth.active)
    guest = etcd.auth.EtcdRole(client, "guest")
    guest.acls = {"/*": "RW"}  # as upstream would create it; ours would have no keys
    guest.write()
    auth.active = True
    guest = etcd.auth.EtcdRole(as_user(client, "root", "rootpw"), "guest")
    guest.read()
    guest.read()
    say("guest", sorted(guest.acls.items()))
    guest.revoke("/*", "RW")
    guest.write()
    for name, password in (("user", "pw"), ("user", "other"), ("nobody", "pw"), ("", "")):
        say(f"as {name} {password}")
        say_rights(as_user(client, name, password))
    etcd.auth.Auth(as_user(client, "root", "rootpw")).active = False
    say("off again", auth.active, role.delete(), user.delete())


def say_rights(client: Any) -> None:
    say_error("write", lambda: seen(client.write("/u/a", "1")))
    say_error("read", lambda: client.read("/read").value)
    say_error("elsewhere", lambda: client.write("/read", "1"))
    say_error("users", lambda: etcd.auth.EtcdUser(client, "user").names)


def as_user(client: Any, name: str, password: str) -> Any:
    return etcd.Client(client.host, client.port, username=name, password=password, read_timeout=WAIT_SECONDS)


def main() -> None:
    client = etcd.Client(host=sys.argv[1], port=int(sys.argv[2]), read_timeout=WAIT_SECONDS)
    for part in (keys_and_values, directories, comparisons, watches, locks, cluster, other_members, users):
        say(f"-- {part.__name__}")
        part(client)


if __name__ == "__main__":
    main()
