"""A program that was written for a release keeps working: nothing in interface.txt is gone or narrower."""

from __future__ import annotations

import sys
from pathlib import Path

import pytest

from tests.ours import ours_binary
from tests.released.interface import LIST, describe, find_broken, served_routes

RELEASED = LIST.read_text().splitlines()
ROUTES = [line for line in RELEASED if line.startswith("route ")]


def test_names_signatures_and_flags_stay() -> None:
    current = describe("etcdkit", sys.executable) + describe("etcdpy", sys.executable)

    assert find_broken([line for line in RELEASED if line not in ROUTES], current) == []


def test_routes_stay(tmp_path: Path) -> None:
    unknown = [
        *[f"route {port} /nothing" for port in ("client", "peer", "metrics")],
        "route client /v3/kv/nothing",
        "route client /v2/stats/nothing",
        "route grpc /etcdserverpb.KV/Nothing",
    ]

    assert served_routes(ours_binary("etcd"), tmp_path, ROUTES + unknown) == ROUTES


@pytest.mark.parametrize(
    ("now", "is_broken"),
    [
        ("def(a, b=..., c=..., *, d=..., e=..., **more)", False),
        ("def(a=..., b=..., d=..., **more)", False),
        ("async(a, b=..., *, d=..., **more)", True),
        ("def(b, a=..., *, d=..., **more)", True),
        ("def(a, b, *, d=..., **more)", True),
        ("def(a, *, b=..., d=..., **more)", True),
        ("def(a, /, b=..., *, d=..., **more)", True),
        ("def(a, b=..., **more)", True),
        ("def(a, b=..., *, d=..., e, **more)", True),
        ("def(a, b=..., *, d=...)", True),
        ("", True),
    ],
)
def test_a_narrower_signature_is_noticed(now: str, is_broken: bool) -> None:
    assert bool(find_broken(["python f def(a, b=..., *, d=..., **more)"], [f"python f {now}"])) == is_broken


def test_what_is_gone_is_noticed() -> None:
    assert find_broken(["python f", "flag etcd --a", "flag etcd --b"], ["flag etcd --a=", "flag etcd --b"]) == [
        "python f",
        "flag etcd --a",
    ]
