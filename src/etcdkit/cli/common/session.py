"""What each command of etcdctl and etcdutl gets: its flags, and its printer."""

from __future__ import annotations

import os
import sys
from typing import TYPE_CHECKING, TypeVar

from etcdkit.base.behavior import V3_5, Behavior
from etcdkit.cli.common.exits import BAD_ARGS, Exit, command_text
from etcdkit.cli.common.flags import ParsedFlags
from etcdkit.cli.common.output import print_error

if TYPE_CHECKING:
    from etcdkit.cli.common.printer.base import Printer

SettingsT = TypeVar("SettingsT")


class CommandSession:
    """The session of one command."""

    program: str
    print_error = staticmethod(print_error)

    def __init__(self, flags: ParsedFlags, behavior: Behavior = V3_5) -> None:
        self.flags = flags
        self.behavior = behavior

    @property
    def arguments(self) -> list[bytes]:
        """The command's arguments as the original bytes."""
        return [os.fsencode(argument) for argument in self.flags.arguments]

    @property
    def words(self) -> list[str]:
        """The command's arguments as text (invalid UTF-8 as surrogates)."""
        return self.flags.arguments

    @property
    def hex(self) -> bool:
        return False

    @property
    def format(self) -> str:
        return self.flags.string("write-out")

    def printer(self) -> Printer:
        """Return the printer for the selected format."""
        from etcdkit.cli.common.printer.choice import make_printer

        return make_printer(self.format, sys.stdout.buffer, hex_wanted=self.hex, behavior=self.behavior)

    def read_settings(self, kind: type[SettingsT]) -> SettingsT:
        """Fill a dataclass whose fields have the names of flags. Raise Exit if it refuses the values."""
        try:
            return kind(**{name: self.flags.setting(name.replace("_", "-")) for name in kind.__annotations__})
        except ValueError as error:
            raise Exit(BAD_ARGS, command_text(error)) from None
