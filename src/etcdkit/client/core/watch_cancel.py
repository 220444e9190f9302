"""The reason for a cancelled watch. A member's locks use it, so it imports nothing else of the client."""

from etcdkit.pb import rpc_pb2 as rpc


def cancel_text(response: rpc.WatchResponse) -> str:
    """Return why a watch was cancelled, with the texts of etcd's client."""
    if response.compact_revision:
        return "etcdserver: mvcc: required revision has been compacted"
    return response.cancel_reason or "etcdserver: mvcc: required revision is a future revision"
