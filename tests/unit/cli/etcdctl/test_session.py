from __future__ import annotations

import asyncio
import io
import sys

import pytest

from etcdkit.cli.common.flags import FlagSet
from etcdkit.cli.etcdctl.session import Session
from etcdkit.cli.etcdctl.table import ROOT, flags_of


def test_an_empty_password_is_asked_for_once(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(b"\n\n")))
    session = Session(FlagSet(flags_of([ROOT])).parse(["--user=root"]), {})

    async def connect() -> None:
        await (await session.new_async_client()).close()

    asyncio.run(connect())

    assert capsys.readouterr().out.count("Password: ") == 1
