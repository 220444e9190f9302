"""Go's etcd with TLS ends its streams without a status when it is stopped, as in every rolling upgrade."""

import os
import signal
from concurrent.futures import ThreadPoolExecutor

import pytest

from etcdkit.client.rpc.request import watch_request
from etcdkit.testing import EtcdServer
from tests.support.machine import go_etcd
from tests.support.patience import PATIENCE_SECONDS, wait_until

pytestmark = pytest.mark.slow(order=5)


def test_a_watch_and_a_renewal_go_on_after_a_clean_restart():
    with (
        EtcdServer(executable=str(go_etcd("3.5.37") / "etcd"), tls=True) as server,
        server.target.rpc_client(command_timeout=PATIENCE_SECONDS) as watching,
        server.target.rpc_client(command_timeout=PATIENCE_SECONDS) as client,
        ThreadPoolExecutor(1) as thread,
    ):
        watch = watching.watch(watch_request(b"k"))
        watch.start(PATIENCE_SECONDS)
        seen = thread.submit(watch.read, PATIENCE_SECONDS)
        with client.lease.renewal(client.lease.grant(3600).ID) as renewal:
            renewal.renew(PATIENCE_SECONDS)

            os.kill(server.member.pid, signal.SIGTERM)
            wait_until(lambda: not server.member.is_running, pause_seconds=0.01)
            server.start()

            assert renewal.renew(PATIENCE_SECONDS).TTL == 3600
        client.kv.put(b"k", b"after")
        assert seen.result().events[0].kv.value == b"after"
