"""What each command of etcdctl and etcdutl gets: its arguments, its variables, its flags, and its printer."""

__lazy_modules__ = ["etcdkit.cli.common.printer.base", "etcdkit.cli.common.printer.choice"]

import os
import sys
from collections.abc import Mapping
from contextlib import suppress
from typing import Final

from etcdkit.base.behavior import V3_5, Behavior
from etcdkit.base.go.text import to_bytes, to_system_text
from etcdkit.cli.common.exits import BAD_ARGS, Exit, command_text
from etcdkit.cli.common.flags import ParsedFlags
from etcdkit.cli.common.output import print_error
from etcdkit.cli.common.printer.base import Printer
from etcdkit.cli.common.printer.choice import make_printer

# These have two codes for some characters, so `os.fsencode` can return other bytes than the process got.
AMBIGUOUS_ENCODINGS: Final = ("big5", "big5hkscs", "gb18030")


def read_arguments() -> list[str]:
    """Return the process's arguments, as `to_system_text` gives them. Raise Exit if their bytes are not known."""
    words, encoding = sys.argv[1:], sys.getfilesystemencoding()
    if encoding == "utf-8":
        return words
    if encoding not in AMBIGUOUS_ENCODINGS or all(word.isascii() for word in words):
        with suppress(UnicodeEncodeError):
            return [to_system_text(os.fsencode(word)) for word in words]
    raise Exit(BAD_ARGS, f"the locale's encoding {encoding} could change the bytes of an argument; set PYTHONUTF8=1")


def read_environment() -> Mapping[str, str]:
    """Return the process's variables, as `to_system_text` gives them."""
    if sys.platform == "win32" or sys.getfilesystemencoding() == "utf-8":
        return os.environ
    return {to_system_text(name): to_system_text(value) for name, value in os.environb.items()}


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
        return [to_bytes(argument) for argument in self.flags.arguments]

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
        return make_printer(self.format, sys.stdout.buffer, hex_wanted=self.hex, behavior=self.behavior)

    def read_settings[SettingsT](self, kind: type[SettingsT]) -> SettingsT:
        """Fill a dataclass whose fields have the names of flags. Raise Exit if it refuses the values."""
        try:
            return kind(**{name: self.flags.setting(name.replace("_", "-")) for name in kind.__annotations__})
        except ValueError as error:
            raise Exit(BAD_ARGS, command_text(error)) from None
