"""The renewals of `etcdctl lease keep-alive`. Scripts act as the holder of the lease while the command runs.

Rules
  * It ends when the lease is gone, or may be: one TTL after the last request that was answered.
  * A thread renews, so that the lease does not expire while nobody reads the output. Lines are then dropped.

Upstream: client/v3/lease.go.
"""

import threading
from collections.abc import Iterator
from queue import SimpleQueue
from time import monotonic
from typing import Final

from etcdkit.base.errors import DEADLINE_EXCEEDED, EtcdError
from etcdkit.cli.etcdctl.session import Session
from etcdkit.client.core import attempts
from etcdkit.client.core.failure import timeout_error
from etcdkit.client.rpc.client import RpcClient
from etcdkit.pb.rpc_pb2 import LeaseKeepAliveResponse

# Upstream's LeaseResponseChSize.
UNPRINTED_MAX: Final = 16

type _Results = SimpleQueue[LeaseKeepAliveResponse | Exception | None]


def keep_alive(session: Session, lease_id: int) -> None:
    """Print each response. Raise EtcdError if the cluster refuses the renewals."""
    # The TTL is not known yet. Upstream waits for a second more than the dial timeout.
    first_seconds = max(session.dial_seconds + 1, session.command_seconds)
    results: _Results = SimpleQueue()
    responses = _renew(session.client(), lease_id, first_seconds)
    threading.Thread(target=_collect, args=(responses, results), name="keep-alive", daemon=True).start()
    while isinstance(result := results.get(), LeaseKeepAliveResponse):
        session.printer().lease_keep_alive(result)
        session.printer().flush()
    if isinstance(result, EtcdError) and result.code == DEADLINE_EXCEEDED:
        session.print_error(f"lease {lease_id:016x} was not renewed in time ({result.reason or result.text})\n")
    elif result is not None:
        raise result


def _collect(responses: Iterator[LeaseKeepAliveResponse], results: _Results) -> None:
    try:
        for response in responses:
            if results.qsize() < UNPRINTED_MAX:
                results.put(response)
    except Exception as error:
        results.put(error)
    else:
        results.put(None)


def _renew(client: RpcClient, lease_id: int, first_seconds: float) -> Iterator[LeaseKeepAliveResponse]:
    deadline = monotonic() + first_seconds
    with client.lease.renewal(lease_id) as renewal:
        while (left_seconds := deadline - monotonic()) > 0:
            response = renewal.renew(left_seconds)
            if response.TTL <= 0:
                return
            yield response
            # From the request, because the answer may have been on its way for a long time.
            deadline = renewal.sent_at + response.TTL
            client._pool.pause(renewal.sent_at + response.TTL / attempts.KEEP_ALIVES_PER_TTL - monotonic())
    raise timeout_error("a whole TTL has passed since the last request")
