"""A store as a small team would have it, for the dashboard's tests and pictures."""

import json
from contextlib import suppress
from typing import Any

from etcdkit import Client
from etcdkit.client.rpc.client import RpcClient
from etcdkit.client.rpc.request import put_request
from etcdkit.client.sync.job_queue import JobQueue
from tests.support.patience import PATIENCE_SECONDS, wait_until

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


def fill_queues(client: Client) -> None:
    """Write a queue with a schedule and with three waiting, one delayed and one failed job, and a paused queue."""
    mail = client.queue("shop/mail", attempts=1, ttl=600)
    fail_job(mail, b'{"invoice": 1042, "to": "anna@example"}', "invoice-1042", "no such address")
    for number in range(3):
        mail.put(f"welcome {number}")
    mail.put("reminder", delay=3600)
    with mail.schedule("digest", "send the digest", every=1000 * 86_400):
        wait_until(lambda: client.get("shop/mail/schedules/digest"))
    client.queue("images").put("resize cat.png")
    client.queue("images").pause()


def fail_job(queue: JobQueue, value: bytes, job_id: str, reason: str) -> None:
    """The queue must be empty, and allow one attempt."""
    queue.put(value, id=job_id)
    with suppress(ValueError), queue.take(timeout=PATIENCE_SECONDS):
        raise ValueError(reason)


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
