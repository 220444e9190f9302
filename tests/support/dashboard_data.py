"""A store as a small team would have it, for the dashboard's tests and pictures."""

from __future__ import annotations

import json
from typing import Any

from etcdkit.client.rpc.client import RpcClient
from etcdkit.client.rpc.request import put_request

SCRIPT = '<script>document.title = "broken"</script><img src=x onerror="document.title=1">'
CONFIG = {"database": "postgres://orders-db:5432", "workers": 4, "features": {"invoices": True, "refunds": False}}


def fill(client: RpcClient) -> None:
    """Write keys of applications and of Kubernetes, one key with a history, two leases, and a lock with a queue."""
    for workers in (2, 3):
        client.kv.put(b"/app/orders/config", json.dumps({**CONFIG, "workers": workers}, indent=2).encode())
    client.kv.put(b"/app/orders/config", json.dumps(CONFIG, indent=2).encode())
    client.kv.put(b"/app/orders/owner", b"team-orders")
    client.kv.put(b"/app/orders/note", SCRIPT.encode())
    client.kv.put(b"/app/shipping/config", b'{"carriers": ["north", "south"]}')
    client.kv.put(b"/app/shipping/rate-limit", b"250")
    client.kv.put(b"/feature-flags/new-checkout", b"on")
    for name in ("api-7d9c", "api-x2kf", "worker-5tq8"):
        client.kv.put(b"/registry/pods/shop/%s" % name.encode(), pod(name))
    for namespace in ("default", "shop", "kube-system"):
        client.kv.put(f"/registry/namespaces/{namespace}".encode(), kubernetes("v1", "Namespace", namespace))
    service = client.lease.grant(3600).ID
    for number in (1, 2):
        key = b"/services/web/10.0.0.%d" % number
        client.kv.put(key, b'{"port": 8080}', lease=service)
    for owner in (b"node-a", b"node-b", b"node-c"):
        lease = client.lease.grant(600).ID
        client.kv.txn(success=[put_request(b"/locks/nightly-report/%x" % lease, owner, lease=lease)])


def field(number: int, content: bytes | str | int) -> bytes:
    """Return one field of a protobuf message."""
    if isinstance(content, int):
        return _varint(number << 3) + _varint(content)
    data = content.encode() if isinstance(content, str) else content
    return _varint(number << 3 | 2) + _varint(len(data)) + data


def _varint(number: int) -> bytes:
    head = b""
    while number > 127:
        head += bytes([number & 127 | 128])
        number >>= 7
    return head + bytes([number])


def kubernetes(version: str, kind: str, name: str, *fields: Any, labels: dict[str, str] | None = None) -> bytes:
    """Return an object as the API server stores it."""
    metadata = field(1, name) + field(3, "shop") + field(5, "0c4f9d1e-6a57-4c3e-9d42-1f6f8a2b7c10")
    metadata += field(8, field(1, 1_766_000_000))
    for label, value in (labels or {}).items():
        metadata += field(11, field(1, label) + field(2, value))
    return b"k8s\0" + field(1, field(1, version) + field(2, kind)) + field(2, field(1, metadata) + b"".join(fields))


def pod(name: str) -> bytes:
    container = field(1, "main") + field(2, "registry.example/shop:1.8")
    return kubernetes("v1", "Pod", name, field(2, field(2, container)), labels={"app": name.split("-")[0]})
