"""Every command for a data directory requires one, so that none works on the current folder by accident."""

from etcdkit.cli.etcdutl.table import DIRECTORY_COMMANDS


def test_the_data_directory_is_required() -> None:
    leaves = [leaf for command in DIRECTORY_COMMANDS for leaf in (command.children or (command,))]
    for command in leaves:
        if any(flag.name == "data-dir" for flag in command.flags):
            assert "data-dir" in command.required, command.name
