"""The transactions of an import."""

from collections.abc import Sequence
from typing import Final

from etcdkit.client.rpc.request import compare, put_request, txn_request
from etcdkit.pb import rpc_pb2 as rpc

# etcd's default for the operations of a transaction is 128.
IMPORT_KEYS_MAX: Final = 100


def import_request(puts: Sequence[rpc.PutRequest], *, overwrite: bool) -> rpc.TxnRequest:
    """Return a transaction that writes the keys; without `overwrite`, only those that do not exist."""
    if overwrite:
        return txn_request(success=puts)
    # Each key has a condition of its own, so each is a transaction inside the one that the cluster executes at once.
    creations = [txn_request([compare("version", put.key, "=", 0)], [put]) for put in puts]
    # These always hold. Upstream's gRPC proxy overlooks nested puts, but drops the keys of conditions from its cache.
    return txn_request([compare("version", put.key, ">", -1) for put in puts], creations)


def count_written(answer: rpc.TxnResponse) -> int:
    return sum(
        each.HasField("response_put") or rpc.TxnResponse.FromString(each.response_txn).succeeded
        for each in answer.responses
    )


def trial_request(puts: Sequence[rpc.PutRequest], *, overwrite: bool) -> rpc.TxnRequest:
    """Return a transaction that is refused like the import, and writes nothing.

    etcd checks the size and the permissions of both branches of a transaction. An import's conditions always hold.
    """
    request = import_request(puts, overwrite=overwrite)
    return rpc.TxnRequest(compare=request.compare, failure=request.success)


def permission_request(keys: Sequence[bytes]) -> rpc.TxnRequest:
    """Return a trial without values, which is refused unless the user may write all keys.

    It is not nested: Go's etcd 3.5.1 checks no permissions there, and an import must not get past the roles.
    """
    return trial_request([put_request(key) for key in keys], overwrite=True)
