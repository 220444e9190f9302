"""The session of one run of etcdutl: flags, printer and output. It uses no server."""

from __future__ import annotations

import os
import sys
from math import inf
from typing import TYPE_CHECKING

from etcdkit.base.behavior import V3_5, Behavior
from etcdkit.cli.common.exits import BAD_FEATURE, Exit
from etcdkit.cli.common.flags import ParsedFlags
from etcdkit.cli.common.printer.choice import FORMATS, make_printer

if TYPE_CHECKING:
    from etcdkit.cli.common.printer.base import Printer


class OfflineSession:
    """The session of one command."""

    def __init__(self, flags: ParsedFlags, behavior: Behavior = V3_5) -> None:
        self.flags = flags
        self.behavior = behavior

    @property
    def words(self) -> list[str]:
        return self.flags.arguments

    @property
    def lock_seconds(self) -> float | None:
        """How long a locked database is waited for. None: `defrag` waits without a limit, other commands not at all."""
        if not self.flags.is_given("timeout"):
            return self.behavior.lock_timeout_seconds
        return max(self.flags.seconds("timeout"), 0.0) or inf

    def printer(self) -> Printer:
        """Return the printer for the selected format."""
        name = self.flags.string("write-out")
        if name not in FORMATS:
            raise Exit(BAD_FEATURE, "unsupported output format")
        return make_printer(name, sys.stdout.buffer, hex_wanted=False, behavior=self.behavior)


def print_error(text: str) -> None:
    """Write to standard error, after flushing standard output."""
    sys.stdout.flush()
    sys.stderr.buffer.write(os.fsencode(text))
    sys.stderr.flush()
