"""Fills a store with many keys."""

from etcdkit.pb import rpc_pb2 as pb
from etcdkit.state.request import proposal as kinds
from tests.support.storage.machine import Machine

KEYS = [b"%05d" % number for number in range(2500)]


def fill(machine: Machine) -> None:
    machine.apply(kinds.LEASE_GRANT, pb.LeaseGrantRequest(ID=7, TTL=60))
    puts = [pb.RequestOp(request_put=pb.PutRequest(key=key, value=b"v", lease=7)) for key in KEYS]
    machine.apply(kinds.TXN, pb.TxnRequest(success=puts))
