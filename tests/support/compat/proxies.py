"""Proxies of `etcd`, ours or the real ones, as processes before a cluster."""

import subprocess
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from tests.support.harness import clean_environment
from tests.support.patience import PATIENCE_SECONDS, wait_until


@dataclass(frozen=True)
class RunningProxy:
    process: subprocess.Popen[bytes]
    log_path: Path

    def log(self) -> str:
        return self.log_path.read_text(errors="replace")


@contextmanager
def running_proxy(binary: Path, words: Sequence[str], log_path: Path, *, ready: str) -> Iterator[RunningProxy]:
    """Start `etcd WORDS`; yields once `ready` stands in its log. It is ended by SIGTERM."""
    with log_path.open("wb") as log:
        process = subprocess.Popen(
            [str(binary), *words], stdout=log, stderr=log, env=clean_environment(), cwd=log_path.parent
        )
    proxy = RunningProxy(process, log_path)

    def is_ready() -> bool:
        if process.poll() is not None:
            raise RuntimeError(f"the proxy ended with {process.returncode}: {proxy.log()}")
        return ready in proxy.log()

    try:
        wait_until(is_ready, f"the proxy says {ready!r}")
        yield proxy
    finally:
        process.terminate()
        process.wait(PATIENCE_SECONDS)


def run_command(binary: Path, words: Sequence[str], folder: Path) -> tuple[int, str, str]:
    """Run a command that ends by itself. Return its code, its output, and its errors without log lines."""
    done = subprocess.run(
        [str(binary), *words],
        capture_output=True,
        text=True,
        env=clean_environment(),
        cwd=folder,
        timeout=PATIENCE_SECONDS,
        check=False,
    )
    errors = "".join(line for line in done.stderr.splitlines(keepends=True) if not line.startswith("{"))
    return done.returncode, done.stdout, errors
