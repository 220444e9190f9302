"""Every command about authentication leads to a function that is there."""

from importlib import import_module

import pytest

from etcdkit.cli.common.tree import Command
from etcdkit.cli.etcdctl.table import ROOT
from etcdkit.cli.etcdctl.table_auth import AUTH, ROLE, USER


@pytest.mark.parametrize("group", [AUTH, USER, ROLE], ids=lambda group: group.name)
def test_commands_run(group: Command) -> None:
    assert ROOT.find_child(group.name) is group
    for child in group.children:
        assert callable(getattr(import_module(f"etcdkit.cli.etcdctl.command.{child.module}"), child.function))
