"""The commands of API 2."""

from importlib import import_module

from etcdkit.cli.etcdctl2.table import COMMANDS


def test_the_commands_are_those_of_etcdctl_in_its_order() -> None:
    names = (
        "backup cluster-health mk mkdir rm rmdir get ls set setdir update updatedir watch exec-watch member user role"
    )
    assert [command.name for command in COMMANDS] == [*names.split(), "auth"]


def test_every_command_has_its_function_and_readable_defaults() -> None:
    for command in [each for parent in COMMANDS for each in (parent.children or [parent])]:
        module = import_module(f"etcdkit.cli.etcdctl2.command.{command.module}")
        assert callable(getattr(module, command.function))
        for flag in command.flags:
            flag.parse(flag.default)
