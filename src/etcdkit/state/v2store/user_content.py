"""Finds, saves and removes user content in the v2 store: keys of v2 clients, users and roles of the v2 API.

etcd 3.6 refuses to start with such content. Empty directories do not count.

Upstream: membership.IsMetaStoreOnly.
"""

from typing import Final

from etcdkit.state.v2store.moment import Moment
from etcdkit.state.v2store.store import CLUSTER_NAMESPACE, KEYS_NAMESPACE, V2Store

# What remains of users and roles that were all removed: /2/users, /2/roles, /2/enabled.
AUTH_NAMESPACE: Final = "/2"
AUTH_ENABLED: Final = f"{AUTH_NAMESPACE}/enabled"
PATHS_NAMED_MAX: Final = 5


def has_keys(store: V2Store) -> bool:
    """Return whether v2 clients have any key or directory, hidden ones too."""
    keys = (store.root.children or {}).get(KEYS_NAMESPACE[1:])
    return keys is not None and bool(keys.children)


def has_authentication(store: V2Store) -> bool:
    return store.find_value(AUTH_ENABLED) == "true"


def has_user_content(store: V2Store) -> bool:
    """Return whether a later etcd would refuse the store."""
    return bool(_list_user_content(store))


def begin_backup(store: V2Store) -> Moment | None:
    """Begin to encode the store for a backup; None if clients have never used it. The last events are left out."""
    return store.begin_save(has_history=False) if store.has_had_keys or has_user_content(store) else None


def encode_backup(store: V2Store) -> bytes:
    """As `begin_backup`, at once. Return nothing if clients have never used the store."""
    moment = begin_backup(store)
    return b"" if moment is None else b"".join(moment.encode_pieces())


def remove_user_content(store: V2Store) -> None:
    """Leave only what a later etcd accepts."""
    for path in _list_user_content(store):
        store.delete(path, recursive=True)
    if has_authentication(store):  # without its users, no login would work after a downgrade
        store.delete(AUTH_ENABLED)


def describe_stranded(store: V2Store, version: str) -> str:
    """Return why a cluster with this store cannot become one of `version`, and what to do."""
    paths = _list_user_content(store)
    # Some are named, because `ls` does not show hidden keys.
    named = [path.removeprefix(KEYS_NAMESPACE).removeprefix(f"{AUTH_NAMESPACE}/") for path in paths[:PATHS_NAMED_MAX]]
    return (
        "detected disallowed custom content in v2store for stage --v2-deprecation=write-only: "
        f"etcd {version} has no v2 API, so {named!r}{' and more' if len(paths) > len(named) else ''} would be lost. "
        "Run all members with --behave-as=3.5. With ETCDCTL_API=2, list the content (`etcdctl ls --recursive /`, "
        "`etcdctl user list`, `etcdctl role list`) and remove it (`etcdctl rm --recursive KEY`, "
        "`etcdctl auth disable`, `etcdctl user remove NAME`, `etcdctl role remove NAME`). "
        "Or let the upgrade drop it: --v2-deprecation=write-only-skip-check"
    )


def _list_user_content(store: V2Store) -> list[str]:
    """Return the paths of the topmost keys, the users and the roles."""
    found: list[str] = []
    for path in store.list_children("/"):
        if path == CLUSTER_NAMESPACE:
            continue
        children = store.list_children(path)
        if path == AUTH_NAMESPACE:
            children = [grandchild for child in children for grandchild in store.list_children(child)]
        found += children
    return found
