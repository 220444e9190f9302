"""Free ports."""

import os
import socket

import pytest

from etcdkit.throwaway import ports
from etcdkit.throwaway.ports import HOST, free_port


def test_nobody_has_the_port_and_the_kernel_gives_it_to_nobody() -> None:
    port = free_port()

    with socket.socket() as probe:
        probe.bind((HOST, port))
    assert port < 32768


class SameChance:
    """Tries the blocks in their order."""

    def __init__(self) -> None:
        self._tried = 0

    def randrange(self, first: int, last: int, step: int) -> int:
        self._tried += 1
        return first + self._tried * step


def test_processes_that_run_at_the_same_time_get_different_ports(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ports, "_ports", {})
    monkeypatch.setattr(ports, "SystemRandom", SameChance)
    given = []
    for pid in (1, 2):
        monkeypatch.setattr(os, "getpid", lambda pid=pid: pid)
        given += [free_port() for _ in range(50)]

    assert len(set(given)) == 100
