"""Finds user content in the v2 store: keys of v2 clients, users and roles of the v2 API.

etcd 3.6 refuses to start with such content. Empty directories do not count.

Upstream: membership.IsMetaStoreOnly.
"""

from __future__ import annotations

from typing import Final

from etcdkit.state.v2store.store import CLUSTER_NAMESPACE, KEYS_NAMESPACE, V2Store

# What remains of users and roles that were all removed: /2/users, /2/roles, /2/enabled.
AUTH_NAMESPACE: Final = "/2"
AUTH_ENABLED: Final = f"{AUTH_NAMESPACE}/enabled"


def has_keys(store: V2Store) -> bool:
    """Return whether v2 clients have any key or directory, hidden ones too."""
    keys = (store.root.children or {}).get(KEYS_NAMESPACE[1:])
    return keys is not None and bool(keys.children)


def has_user_content(store: V2Store) -> bool:
    """Return whether a later etcd would refuse the store."""
    for path in store.list_children("/"):
        if path == CLUSTER_NAMESPACE:
            continue
        children = store.list_children(path)
        if path == AUTH_NAMESPACE:
            children = [grandchild for child in children for grandchild in store.list_children(child)]
        if children:
            return True
    return False
