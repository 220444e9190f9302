"""The times of `etcdctl lease keep-alive`. test_etcdctl_outages.py runs it beside a member."""

import threading
from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from etcdkit.cli.etcdctl.command import keep_alive
from etcdkit.pb import rpc_pb2 as rpc
from tests.support.patience import PATIENCE_SECONDS


class SlowLease:
    """A client whose answers take `delay` seconds of its own clock. The lease has a TTL of 30 for `count` renewals."""

    def __init__(self, delay, count):
        self.lease = self._pool = self
        self.delay, self.count, self.now, self.deadlines = delay, count, 0, []
        self.is_gone = threading.Event()

    def renewal(self, lease_id):
        return nullcontext(self)

    def pause(self, seconds):
        self.now += max(seconds, 0)

    def renew(self, seconds):
        self.deadlines.append(self.now + seconds)
        self.sent_at, self.now = self.now, self.now + self.delay
        if len(self.deadlines) > self.count:
            self.is_gone.set()
        return rpc.LeaseKeepAliveResponse(TTL=0 if self.is_gone.is_set() else 30)


def run(monkeypatch, client, show):
    monkeypatch.setattr(keep_alive, "monotonic", lambda: client.now)
    printer = SimpleNamespace(lease_keep_alive=show, flush=lambda: None)
    session = SimpleNamespace(client=lambda: client, printer=lambda: printer, dial_seconds=19, command_seconds=5)
    keep_alive.keep_alive(session, 1)


@pytest.mark.parametrize(("delay", "deadlines"), [(0, [20, 30, 40]), (9, [20, 30, 40]), (14, [20, 30, 44])])
def test_the_ttl_counts_from_the_request(monkeypatch, delay, deadlines):
    client, shown = SlowLease(delay, 2), []

    run(monkeypatch, client, shown.append)

    assert client.deadlines == deadlines and len(shown) == 2


def test_renewals_go_on_while_nobody_reads_the_output(monkeypatch):
    client, shown = SlowLease(0, 100), []

    def show(response):
        assert client.is_gone.wait(PATIENCE_SECONDS)
        shown.append(response)

    run(monkeypatch, client, show)

    assert 0 < len(shown) <= keep_alive.UNPRINTED_MAX + 1
