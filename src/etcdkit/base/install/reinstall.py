"""The command that builds this installation again, from the same source.

Repeating the first command does not help. The installer finds the package installed, or takes from its cache the wheel
that it built without a compiler. It records the source in direct_url.json (PEP 610).
"""

import json
import shlex
import sys
from importlib.metadata import PackageNotFoundError, distribution, distributions
from typing import Any, Final
from urllib.parse import unquote, urlsplit

BUILD_TOOLS: Final = (
    "Xcode's command line tools and Homebrew's libnghttp2"
    if sys.platform == "darwin"
    else "Python's headers, and gcc, libc6-dev and libnghttp2-dev (Debian's names)"
)


def describe_compiling() -> str:
    """Return how to get the binding to libnghttp2."""
    return f"install {BUILD_TOOLS}, then {describe_reinstall()}"


def describe_reinstall() -> str:
    """Return the advice, which ends with the command."""
    try:
        installed = distribution("etcdkit")
        installer = (installed.read_text("INSTALLER") or "").strip()
        source = _source_arguments(json.loads(installed.read_text("direct_url.json") or "{}"))
    except PackageNotFoundError, ValueError, KeyError:
        installer, source = "pip", []
    if installer == "uv":
        command = ["uv", "pip", "install", "--python", sys.executable, "--reinstall-package=etcdkit", "--no-cache"]
    else:
        pip = [sys.executable, "-m", "pip"] if any(distributions(name="pip")) else ["pip", "--python", sys.executable]
        command = [*pip, "install", "--force-reinstall", "--no-cache-dir"]
    if not source:
        return f"run in a checkout of etcdkit: {shlex.join([*command, '.[server]'])}"
    return f"run: {shlex.join([*command, *source])}"


def _source_arguments(origin: dict[str, Any]) -> list[str]:
    """Return nothing if the source is unknown, or a wheel, which cannot be compiled."""
    url = origin.get("url", "")
    if not url or urlsplit(url).path.endswith(".whl"):
        return []
    if "dir_info" in origin:
        project = f"{unquote(urlsplit(url).path)}[server]"
        return ["--editable", project] if origin["dir_info"].get("editable") else [project]
    if vcs := origin.get("vcs_info"):
        url = f"{vcs['vcs']}+{url}@{vcs['commit_id']}"
    if subdirectory := origin.get("subdirectory"):
        url += f"#subdirectory={subdirectory}"
    return [f"etcdkit[server] @ {url}"]
