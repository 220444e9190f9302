"""Renewals of a lease, with a clock that the test turns."""

from types import SimpleNamespace
from typing import Any

import pytest

from etcdkit.base.errors import UNAVAILABLE, EtcdError
from etcdkit.client.sync import keeper, runtime
from etcdkit.client.sync import lease as module
from etcdkit.client.sync.lease import Lease
from etcdkit.pb.rpc_pb2 import LeaseGrantResponse, LeaseKeepAliveResponse

TTL = 9


class Cluster:
    """Grants a lease, and answers renewals until it is cut off. Its clock goes on only while the client waits."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.now = 100.0
        self.cut_from = self.cut_until = 0.0
        self.renewed_at: list[float] = []
        self.answer_seconds = 0.0
        self.pauses: list[float] = []
        self.rpc = SimpleNamespace(lease=SimpleNamespace(renewal=lambda number: self))
        monkeypatch.setattr(module, "monotonic", lambda: self.now)
        monkeypatch.setattr(keeper, "Background", lambda *_: SimpleNamespace(start=lambda: None))
        monkeypatch.setattr(runtime, "monotonic", lambda: self.now)
        self.lease = Lease(self, TTL)  # type: ignore[arg-type]
        self.lease.__enter__()

    def call(self, target: Any, request: Any, timeout=None) -> LeaseGrantResponse:
        return LeaseGrantResponse(ID=7, TTL=TTL)

    def close(self) -> None:
        pass

    def renew(self, seconds: float) -> LeaseKeepAliveResponse:
        if self.cut_from <= self.now < self.cut_until:
            raise EtcdError("gone", UNAVAILABLE)
        self.renewed_at.append(self.now)
        self.now += self.answer_seconds
        return LeaseKeepAliveResponse(ID=7, TTL=TTL)

    def run(self, seconds: float) -> None:
        """Let the background renew the lease for so long."""
        until = self.now + seconds

        def wait_for(pause: float) -> bool:
            self.pauses.append(pause)
            self.now += pause
            return self.now > until

        self.lease._renew(SimpleNamespace(wait_for=wait_for, is_set=lambda: self.now > until))  # type: ignore[arg-type]


def test_a_lease_is_renewed_after_a_third_of_its_time(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = Cluster(monkeypatch)
    cluster.run(10)
    assert cluster.renewed_at == [103, 106, 109]
    assert not cluster.lease.lost.is_set()


def test_a_holder_that_is_cut_off_is_told_one_ttl_after_the_last_answer(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = Cluster(monkeypatch)
    cluster.cut_from, cluster.cut_until = 104, 1_000
    cluster.run(500)
    assert cluster.lease.lost.is_set()
    assert cluster.now == 103 + TTL
    assert max(cluster.pauses[2:]) <= 2


def test_a_member_that_comes_back_in_time_saves_the_lease(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = Cluster(monkeypatch)
    cluster.cut_from, cluster.cut_until = 101, 108
    cluster.run(20)
    assert not cluster.lease.lost.is_set()


def test_a_slow_answer_does_not_delay_the_next_renewal(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = Cluster(monkeypatch)
    cluster.answer_seconds = 2
    cluster.run(10)
    assert cluster.renewed_at == [103, 106, 109]


def test_a_holder_that_was_paused_knows_before_the_background_runs(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = Cluster(monkeypatch)
    cluster.now += TTL - 1
    assert not cluster.lease.lost.is_set()
    cluster.now += 1
    assert cluster.lease.lost.is_set()
