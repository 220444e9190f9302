"""Environments of uv, and of client libraries for Node and Java. Their rules are in benchmarks/environments.py."""

import json
import shutil
from pathlib import Path
from typing import Final

from benchmarks.environments import FOLDER, making, python_environment, run_installer

# For tests of an installation, which need neither byte code nor fast machine code. PIP_NO_COMPILE=1 would compile.
QUICK_INSTALL: Final = {"PIP_COMPILE": "0", "CFLAGS": "-O0"}


def uv_folder() -> Path:
    """Return the folder with the installer `uv`."""
    return python_environment("uv", "uv==0.14.1") / "bin"


def node_environment(name: str, npm: str, *requirements: str) -> Path:
    """Return a folder whose node_modules hold `requirements`."""
    folder = FOLDER / name
    with making(name, [npm, *requirements]) as wanted:
        if wanted:
            shutil.rmtree(folder, ignore_errors=True)
            folder.mkdir(parents=True)
            (folder / "package.json").write_text(json.dumps({"name": "clients", "private": True}))
            run_installer(
                [npm, "install", "--no-audit", "--no-fund", "--no-save", "--prefix", str(folder), *requirements]
            )
    return folder


def java_environment(name: str, project: Path, source: Path) -> str:
    """Return a class path with the compiled `source`, and with the dependencies of the Maven `project`."""
    folder = FOLDER / name
    with making(name, [project.read_text(), source.read_text()]) as wanted:
        if wanted:
            shutil.rmtree(folder, ignore_errors=True)
            folder.mkdir(parents=True)
            shutil.copy(project, folder / "pom.xml")
            goal = "org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies"
            run_installer(
                ["mvn", "--batch-mode", "--quiet", "--file", str(folder), goal, f"-DoutputDirectory={folder}"]
            )
            run_installer(["javac", "--release=25", "-cp", f"{folder}/*", "-d", str(folder), str(source)])
    return f"{folder}:{folder}/*"
