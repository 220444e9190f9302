"""The v2 store: a tree with the keys of v2 clients and, up to etcd 3.5, the cluster membership."""

from etcdkit.state.v2store.errors import V2Error
from etcdkit.state.v2store.event import NodeView, V2Event
from etcdkit.state.v2store.moment import Moment
from etcdkit.state.v2store.store import V2Store
from etcdkit.state.v2store.watchers import V2Watcher

__all__ = ["V2Event", "Moment", "NodeView", "V2Error", "V2Store", "V2Watcher"]
