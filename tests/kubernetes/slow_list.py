"""The API server restarts while each member serves a slow list of 40 MB, and must then serve watches.

It fills its caches with large lists, and answers watches with 429 until they are filled.
"""

import base64
import http.client
import json
import ssl
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing

from benchmarks.memory_limit import memory_limit
from tests.kubernetes.api import wait_for
from tests.kubernetes.kubeadm import NODES
from tests.kubernetes.scenario import random_text
from tests.support.patience import PATIENCE_SECONDS

LIMIT_BYTES = 512 << 20
KEYS, VALUE_BYTES = 80, 500_000
# 1 Mbit/s: the list would take seven minutes.
PIECE_BYTES, PAUSE_SECONDS = 12_500, 0.1
# /readyz does not wait for all caches.
CACHE_SECONDS_MAX = 10
NAMESPACE = "/api/v1/namespaces/default"
# The sizes of the objects: a small list that begins with a large value, and a large list.
OBJECTS = {"configmaps": [700_000] + [1000] * 100, "secrets": [700_000] * 30}


def restart_beside_slow_lists(plane):
    """Return the figures."""
    with ExitStack() as running:
        plane.limits = {node.name: running.enter_context(memory_limit(LIMIT_BYTES)) for node in NODES}
        limits = plane.limits.values()
        assert all(limit.is_enforced for limit in limits), "a memory limit needs root, and a writable memory cgroup"
        running.callback(plane.stop_all)
        _fill(plane)
        figures = _restart(plane)
        assert not any(limit.kills for limit in limits), "a member ran out of memory"
        return {**figures, "peak_mib": max(limit.peak_bytes for limit in limits) >> 20}


def _fill(plane):
    plane.start_members(*NODES)
    plane.wait_for_members()
    plane.start_api_server()
    wait_for(lambda: plane.api.send("GET", NAMESPACE)[0] == 200, "the default namespace")
    for kind, sizes in OBJECTS.items():
        for at, size in enumerate(sizes):
            plane.api.create(f"{NAMESPACE}/{kind}", f"object{at}", data={"value": random_text(at, size, size)})
    for at in range(KEYS):
        _post(plane, NODES[0], "put", key=b"/other/%d" % at, value=bytes(VALUE_BYTES)).read()


def _restart(plane):
    changes = _leader_changes(plane)
    hurry, pool = threading.Event(), ThreadPoolExecutor(len(NODES))
    responses = [_post(plane, node, "range", key=b"/other/", range_end=b"/other0") for node in NODES]
    lists = [pool.submit(_read_slowly, response, hurry) for response in responses]
    plane.stop("kube-apiserver")
    began = time.monotonic()
    plane.start_api_server()
    ready = time.monotonic()
    refused = sum(_check_watch(plane.api, kind, ready + CACHE_SECONDS_MAX) for kind in OBJECTS)
    assert not any(each.done() for each in lists), "a slow list has ended too early"

    hurry.set()
    for each in lists:
        is_whole = [base64.b64decode(pair["value"]) for pair in each.result()["kvs"]] == [bytes(VALUE_BYTES)] * KEYS
        assert is_whole, "a slow list has a wrong result"
    assert _leader_changes(plane) == changes, "there was an election"
    return {"ready_seconds": round(ready - began, 1), "watches_429": refused}


def _leader_changes(plane):
    return [plane.metric(node, "etcd_server_leader_changes_seen_total") for node in NODES]


def _post(plane, node, method, **fields):
    """Return the response of a member's JSON gateway, with its body still unread."""
    pki, tls = plane.kubeadm.first / "pki/etcd", ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    tls.load_verify_locations(pki / "ca.crt")
    tls.load_cert_chain(pki / "healthcheck-client.crt", pki / "healthcheck-client.key")
    connection = http.client.HTTPSConnection(node.address, 2379, context=tls, timeout=PATIENCE_SECONDS)
    body = json.dumps({name: base64.b64encode(value).decode() for name, value in fields.items()})
    connection.request("POST", f"/v3/kv/{method}", body, {"Connection": "close"})
    response = connection.getresponse()
    assert response.status == 200, response.read()
    return response


def _read_slowly(response, hurry):
    body = bytearray()
    while piece := response.read(PIECE_BYTES):
        body += piece
        hurry.wait(PAUSE_SECONDS)
    return json.loads(body)


def _check_watch(api, kind, deadline):
    """A watch must show all objects, and then a new one. Return how often it was refused first."""
    path, refused = f"{NAMESPACE}/{kind}", 0
    with closing(api.connect()) as connection:
        while True:
            connection.request("GET", f"{path}?watch=1&resourceVersion=0&labelSelector=test")
            if (response := connection.getresponse()).status == 200:
                break
            text = response.read()
            assert response.status == 429 and time.monotonic() < deadline, f"a watch of {kind} got {text}"
            refused += 1
            time.sleep(PAUSE_SECONDS)
        api.create(path, "new")
        expected = {"new", *(f"object{at}" for at in range(len(OBJECTS[kind])))}
        assert {json.loads(response.readline())["object"]["metadata"]["name"] for _ in expected} == expected
    return refused
