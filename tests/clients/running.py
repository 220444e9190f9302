"""Runs a program of a foreign client against the real etcd and against ours."""

import subprocess
from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import Final

from tests.clients.programs import telling
from tests.support.compat.both import Both, run_on_both
from tests.support.environments import node_environment
from tests.support.harness import EtcdProcess, clean_environment
from tests.support.machine import find_program, lack, need
from tests.support.patience import PATIENCE_SECONDS
from tests.support.reference import REPOSITORY

PROGRAMS: Final = Path(telling.__file__).parent


def run_program_on_both(
    tmp_path: Path,
    interpreter: Sequence[str],
    name: str,
    *,
    flags: Sequence[str] = (),
    real: Path | None = None,
    **environment: str,
) -> Both[list[str]]:
    """Return the lines that the program prints for each. A program that fails raises, with its error."""

    def script(server: EtcdProcess) -> list[str]:
        return run_program([*interpreter, str(PROGRAMS / name), *server.endpoint.split(":")], **environment)

    return run_on_both(tmp_path, script, flags=flags, real=real)


def node_with(name: str, *requirements: str) -> tuple[Path, Path]:
    """Return Node and the folder of modules that holds `requirements`; skip the test where they cannot be had."""
    node, npm = (need("node", partial(find_program, program)) for program in ("node", "npm"))
    try:
        return node, node_environment(name, str(npm), *requirements) / "node_modules"
    except RuntimeError as error:
        lack("node", str(error))


def run_program(command: Sequence[str], **environment: str) -> list[str]:
    done = subprocess.run(
        command,
        capture_output=True,
        text=True,
        env=clean_environment({"PYTHONPATH": str(REPOSITORY), **environment}),
        timeout=PATIENCE_SECONDS,
        check=False,
    )
    if done.returncode:
        raise RuntimeError(f"{' '.join(command)}: {done.stdout}\n{done.stderr}")
    return done.stdout.splitlines()
