"""What a single member logs at the starts after its repair."""

import asyncio
from pathlib import Path
from unittest.mock import AsyncMock, Mock

import pytest

from etcdkit.embed.self_repair import confirm
from etcdkit.embed.self_repair.hashes import Comparison
from etcdkit.server.datadir.layout import DataDir


@pytest.mark.parametrize("has_old_store", [True, False])
def test_a_single_member_warns_until_the_old_store_is_deleted(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, has_old_store: bool
) -> None:
    server, context, warn = Mock(), Mock(data_dir=DataDir(tmp_path)), Mock()
    server.membership.get_members.return_value = [Mock()]
    monkeypatch.setattr(confirm, "_compare_with_peers", AsyncMock(return_value=Comparison()))
    monkeypatch.setattr(confirm, "log_warn", warn)
    if has_old_store:
        (tmp_path / "member/corrupt").mkdir(parents=True)

    asyncio.run(confirm.confirm_repair(server, context))

    assert warn.called == has_old_store
