"""The session of one run of etcdutl: flags, printer and output. It uses no server and no environment variables."""

from __future__ import annotations

import os
import sys
from typing import TYPE_CHECKING

from etcdkit.cli.common.exits import BAD_FEATURE, Exit
from etcdkit.cli.common.flags import ParsedFlags
from etcdkit.cli.common.printer.choice import FORMATS, make_printer

if TYPE_CHECKING:
    from etcdkit.cli.common.printer.base import Printer


class OfflineSession:
    """The session of one command."""

    def __init__(self, flags: ParsedFlags) -> None:
        self.flags = flags

    @property
    def words(self) -> list[str]:
        return self.flags.arguments

    def printer(self) -> Printer:
        """Return the printer for the selected format."""
        name = self.flags.string("write-out")
        if name not in FORMATS:
            raise Exit(BAD_FEATURE, "unsupported output format")
        return make_printer(name, sys.stdout.buffer, hex_wanted=False)


def print_error(text: str) -> None:
    """Write to standard error, after flushing standard output."""
    sys.stdout.flush()
    sys.stderr.buffer.write(os.fsencode(text))
    sys.stderr.flush()
