"""Checks for the libraries of a server, which `pip install .` leaves out, and says what to install.

A member needs the binding to libnghttp2 only if ETCDKIT_HTTP2 asks for it.
"""

import os
import sys
from importlib.util import find_spec
from typing import Final

from etcdkit.transport.http2.choice import VARIABLE, find_binding_fault

# From a checkout: a package of this name in a registry would be somebody else's.
INSTALL: Final = "pip install '.[server]' in a checkout of etcdkit"
NOT_ON_WINDOWS: Final = "does not work on Windows: use Linux or WSL"
POSIX_MODULES: Final = ("fcntl", "resource")
# The modules that the extra `server` in pyproject.toml brings.
SERVER_LIBRARIES: Final = (
    "OpenSSL",
    "bcrypt",
    "cryptography",
    "dns",
    "google_crc32c",
    "httptools",
    "jwt",
    "lmdb",
    "prometheus_client",
    "sortedcontainers",
    "starlette",
    "uvicorn",
    "uvloop",
    "websockets",
    "yaml",
)


def advice_for(error: ModuleNotFoundError) -> str:
    """Return what to install if a library of the server is missing. Raise `error` if it is about anything else."""
    library = (error.name or "").partition(".")[0]
    if sys.platform == "win32" and library in (*SERVER_LIBRARIES, *POSIX_MODULES):
        return f"this command {NOT_ON_WINDOWS}"
    if library not in SERVER_LIBRARIES:
        raise error
    return f"this needs the libraries of a server: {INSTALL}"


def lacks_server_libraries() -> bool:
    # `find_spec` raises for a stub that a project's tests have put into sys.modules.
    not_imported = [name for name in SERVER_LIBRARIES if sys.modules.get(name) is None]
    return any(find_spec(name) is None for name in not_imported)


def advice_before(program: str) -> str:
    """Return what to install before `program` can run; nothing if all libraries are there."""
    if sys.platform == "win32":
        return f"{program} {NOT_ON_WINDOWS}"
    wanted = os.environ.get(VARIABLE, "")
    # A misspelled value must not turn the demand off.
    if program != "etcdutl" and wanted not in ("", "h2") and find_binding_fault():
        from etcdkit.base.install.reinstall import describe_compiling  # its imports would slow down every start

        return f"{program} needs a compiled installation for {VARIABLE}={wanted}: {describe_compiling()}"
    if lacks_server_libraries():
        from etcdkit.base.install.reinstall import describe_reinstall

        return f"{program} needs the libraries of a server: {describe_reinstall()}"
    return ""
