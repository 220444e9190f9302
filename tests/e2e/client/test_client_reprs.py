"""What `repr` and `dir` show of the public objects."""

import asyncio
import logging

import pytest

import etcdkit
from etcdkit import Config, delete, get, mod, put, testing, value
from etcdkit.client import rpc
from etcdkit.throwaway.target import Target
from tests.support.client_halves import HALVES, block, done, in_loop
from tests.support.patience import PATIENCE_SECONDS

SECRET = "hunter2"


@pytest.fixture(params=HALVES)
def client(request, etcd_env):
    return HALVES[request.param](user="anna", password=SECRET, namespace="shop/", timeout=PATIENCE_SECONDS)


@pytest.mark.parametrize("module", [etcdkit, testing, rpc])
def test_each_public_class_is_listed_and_has_a_repr(module):
    assert set(module.__all__) <= set(dir(module))
    classes = [found for name in module.__all__ if isinstance(found := getattr(module, name), type)]
    assert {each for each in classes if each.__repr__ is object.__repr__} <= {etcdkit.Operation}  # a protocol


@in_loop
async def test_it_names_the_object_but_no_secret(client):
    def check(thing, name="orders"):
        assert name in repr(thing) and SECRET not in repr(thing)

    for thing in (client, client.rpc, client.auth, client.cluster, client.maintenance):
        check(thing, "anna")
    queue, election = client.queue("orders", ttl=600), client.election("orders")
    txn = client.txn().when(value("orders") == SECRET).then(put("a", SECRET), get("a")).otherwise(delete("a"))
    for thing in (queue, election, txn, mod("orders")):
        check(thing)
    await done(queue.put(SECRET))
    await done(client.transact(lambda stm: (stm.put("orders", SECRET), check(stm))))
    holders = client.semaphore("orders", 1, ttl=600), election.campaign(SECRET, ttl=600)
    for thing in (
        client.mirror("orders"),
        client.watch("orders"),
        client.register("orders", SECRET, ttl=600),
        *holders,
    ):
        check(thing)
        async with block(thing) as entered:
            check(entered)
        check(thing)
    async with block(queue.take()) as job, block(client.lease(600)) as lease, block(client.lock("a", ttl=600)) as lock:
        check(job)
        check(lease, f"id={lease.id} ttl=600")
        check(lock, "Lock name=b'a' ttl=600 locked=True lost=False>")


def test_settings_hide_their_passwords(etcd_server):
    things = Config(discovery_password=SECRET), Target([], password=SECRET), rpc.RpcClient([f"a:{SECRET}@b:1"])
    assert SECRET not in repr(things)
    assert etcd_server.endpoint in repr(etcd_server) and etcd_server.endpoint in repr(etcd_server.member)


def test_a_member_has_a_repr_without_open_ports():
    async def describe():
        return repr(etcdkit.Etcd(etcdkit.Config(name="idle"), logging.getLogger("test")))

    assert "idle" in asyncio.run(describe())
