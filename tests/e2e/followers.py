"""Our etcdctl in commands that run until they are ended: watches and keep-alives. Tests wait for what they print."""

import subprocess
import sys
from pathlib import Path
from types import TracebackType
from typing import Final

from tests.support.harness import clean_environment
from tests.support.patience import wait_until

# etcdctl with shorter times. Usually it pings every 10 s at most, and renews a lease of 10 minutes every 200 s.
HASTY_ETCDCTL: Final = """
import sys
from etcdkit.cli.etcdctl.main import main
from etcdkit.client.core import attempts
from etcdkit.transport.grpc import keepalive

keepalive.PING_SECONDS_MIN = 0.2
attempts.KEEP_ALIVES_PER_TTL = 3000
sys.exit(main())
"""
# A watch prints these if it happens to reconnect during an election, or slowly.
OUTAGE_NOTICES: Final = ("watch is interrupted (", "watch has resumed")


class Follower:
    """One etcdctl."""

    def __init__(self, log: Path, *words: str, lines: str = "") -> None:
        """`lines`: its standard input, which stays open."""
        self._log = log
        with log.open("wb") as output:
            self.process = subprocess.Popen(
                [sys.executable, "-c", HASTY_ETCDCTL, *words],
                stdin=subprocess.PIPE,
                stdout=output,
                stderr=subprocess.STDOUT,
                env=clean_environment(),
            )
        assert self.process.stdin is not None
        self.process.stdin.write(lines.encode())
        self.process.stdin.flush()

    @property
    def lines(self) -> list[str]:
        """The complete lines that it has printed, except OUTAGE_NOTICES."""
        return [line for line in self._log.read_text().split("\n")[:-1] if not line.startswith(OUTAGE_NOTICES)]

    def wait_lines(self, count: int) -> list[str]:
        """Return what it has printed, once this has so many lines."""
        wait_until(lambda: len(self.lines) >= count, lambda: f"{count} lines, not {self.lines}", needs=self.process)
        return self.lines

    def __enter__(self) -> Follower:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.process.kill()
        self.process.communicate()
