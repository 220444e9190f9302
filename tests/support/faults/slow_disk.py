"""Members whose disk is slow: a library that is loaded before all others makes each sync take longer.

`make step ARGS="crash ETCDKIT_SYNC_MS=30"` slows that step, and likewise `campaign`; without it nothing is slowed.
"""

import os
import subprocess
from pathlib import Path
from typing import Final

from tests.support.machine import need_compiler

SYNC_MS: Final = int(os.environ.get("ETCDKIT_SYNC_MS") or 0)
SOURCE: Final = Path(__file__).with_suffix(".c")


def slow_disk(folder: Path, sync_ms: int = SYNC_MS) -> dict[str, str]:
    """Return the environment of a member whose syncs take `sync_ms` longer, or down to a third of that."""
    if not sync_ms:
        return {}
    library = folder / "slow_disk.so"
    if not library.exists():
        need_compiler()
        subprocess.run(["cc", "-std=gnu23", "-shared", "-fPIC", "-O1", "-o", str(library), str(SOURCE)], check=True)
    return {"LD_PRELOAD": str(library), "SLOW_DISK_MS": str(sync_ms)}


def hanging_disk(folder: Path) -> dict[str, str]:
    """Return the environment of a member whose syncs hang while the folder has a file `hang-PID`."""
    return slow_disk(folder, 1) | {"SLOW_DISK_MS": "0", "HANGING_DISK": str(folder / "hang-")}


def changing_disk(folder: Path) -> dict[str, str]:
    """Return the environment of a member whose syncs take as long as `set_sync_ms` says."""
    return slow_disk(folder, 1) | {"SLOW_DISK_MS": "0", "CHANGING_DISK": str(folder / "delay-")}


def set_sync_ms(folder: Path, pid: int, sync_ms: int) -> None:
    with (folder / f"delay-{pid}").open("ab") as mark:
        mark.truncate(sync_ms)
