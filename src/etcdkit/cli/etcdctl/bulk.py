"""What `ls`, `history`, `export` and `import` share: their client, their progress bar, and output in parts."""

import json
import sys
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing, redirect_stdout

from etcdkit.admin.errors import request_errors
from etcdkit.admin.keys.bulk import BulkClient
from etcdkit.base.display.key_text import key_text
from etcdkit.base.go.text import hex_bytes
from etcdkit.cli.common.printer.choice import check_format
from etcdkit.cli.common.progress_line import ProgressLine
from etcdkit.cli.etcdctl.progress_bar import REFRESH_SECONDS, ProgressBar, terminal_columns
from etcdkit.cli.etcdctl.session import Session
from etcdkit.client.keys.reader import KeyReader
from etcdkit.client.sync.keys import read_parts


def settle(session: Session) -> None:
    session.settle()
    check_format(session.format, ("simple", "json"))


def connect(session: Session) -> closing[BulkClient]:
    with redirect_stdout(sys.stderr):  # the prompt for a password must not end up in an export
        return closing(BulkClient(session.quiet_client))


def read[Item](session: Session, reader: KeyReader[Item]) -> Iterator[list[Item]]:
    with connect(session) as client, closing(StepProgress(has_output=True)) as progress, request_errors():
        for part in read_parts(client.call, reader):
            yield part
            progress.show("reading", reader.done, reader.total)


def show_bytes(session: Session, data: bytes) -> bytes:
    """Return one line that cannot steer a terminal, also behind a pipe."""
    return hex_bytes(data) if session.hex else key_text(data).encode()


def print_lines[Item](parts: Iterable[list[Item]], show: Callable[[Item], bytes]) -> None:
    for part in parts:
        sys.stdout.buffer.writelines(show(item) + b"\n" for item in part)
        sys.stdout.buffer.flush()


def print_json[Item](
    name: str, parts: Iterable[list[Item]], show: Callable[[Item], bytes], rest: Callable[[], dict[str, object]]
) -> None:
    """Print an object with the list `name`, and then the fields of `rest`. A failure leaves it unfinished."""
    opening = b'{"%b":[' % name.encode()
    for part in parts:
        sys.stdout.buffer.write((opening or b",") + b",".join(map(show, part)))
        opening = b""
    fields = json.dumps(rest(), separators=(",", ":")).removeprefix("{")
    sys.stdout.buffer.write(b"%b],%b\n" % (opening, fields.encode()))


class StepProgress:
    """A bar on standard error, if that is a terminal which the command's output does not fill meanwhile."""

    def __init__(self, *, has_output: bool) -> None:
        self._is_wanted = sys.stderr.isatty() and not (has_output and sys.stdout.isatty())
        self._line = ProgressLine(REFRESH_SECONDS)
        self._bars: dict[str, ProgressBar] = {}

    def show(self, step: str, done: int, total: int) -> None:
        if not self._is_wanted:
            return
        now = time.monotonic()
        if step not in self._bars:
            self._bars[step] = ProgressBar(max(total, 1), began=now, columns=terminal_columns() - len(step) - 1)
        if self._line.is_due:
            self._line.show(step + self._bars[step].text(done, now).removeprefix("\r"))

    def close(self) -> None:
        self._line.close()
