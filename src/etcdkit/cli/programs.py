"""The programs that need the libraries of a server. `pip install .` leaves these libraries out.

Without them `etcd` and `etcdutl` run the program of that name that they hide on the PATH. If there is none, they say in
one line what to install, and so do the few commands of `etcdctl` that work on files of a server.

A member needs the binding to libnghttp2 only if ETCDKIT_HTTP2 asks for it.
"""

from __future__ import annotations

import os
import signal
import sys
from contextlib import suppress
from importlib.util import find_spec
from typing import Final, NoReturn

from etcdkit.base.host.processor import find_processor_fault
from etcdkit.cli.common.signals import exit_on_termination
from etcdkit.transport.http2.choice import VARIABLE, find_binding_fault

# From a checkout: a package of this name in a registry would be somebody else's.
INSTALL: Final = "pip install '.[server]' in a checkout of etcdkit"
NOT_ON_WINDOWS: Final = "does not work on Windows: use Linux or WSL"
# The programs that were tried in this process. A shim, as of pyenv, could otherwise lead back to one for ever.
TRIED_VARIABLE: Final = "ETCDKIT_TRIED_PROGRAMS"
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


def etcd() -> NoReturn:
    """Run `etcd`."""
    exit_on_termination()
    _check_machine("etcd")
    from etcdkit.base.install.installation import resolve_links
    from etcdkit.cli.etcd.collector import lasting_imports
    from etcdkit.cli.etcd.process import set_process_name, set_signal_actions

    resolve_links()
    set_process_name()
    set_signal_actions()
    with lasting_imports():
        from etcdkit.cli.etcd.main import main

    main()


def etcdutl() -> int:
    """Run `etcdutl`; return its exit code."""
    exit_on_termination()
    _check_machine("etcdutl")
    from etcdkit.cli.etcdutl.main import main

    return main()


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


def list_on_path(program: str) -> list[str]:
    """Return all executable files of that name, in the order of the PATH."""
    paths = (os.path.abspath(os.path.join(folder, program)) for folder in os.get_exec_path())
    return [path for path in dict.fromkeys(paths) if os.path.isfile(path) and os.access(path, os.X_OK)]


def _maybe_run_hidden(program: str) -> None:
    """Become the next program of that name on the PATH. If this one is not on the PATH, it hides none."""
    own, paths = os.path.realpath(sys.argv[0]), list_on_path(program)
    targets = [os.path.realpath(path) for path in paths]
    if own not in targets:
        return
    tried = [own, *os.environ.get(TRIED_VARIABLE, "").split(os.pathsep)]
    for path in paths[targets.index(own) :]:
        if os.path.realpath(path) not in tried:
            tried.append(os.path.realpath(path))
            ignored = signal.signal(signal.SIGPIPE, signal.SIG_DFL)  # Python ignores it, and the program would, too
            with suppress(OSError):
                os.execve(path, [path, *sys.argv[1:]], {**os.environ, TRIED_VARIABLE: os.pathsep.join(tried)})
            signal.signal(signal.SIGPIPE, ignored)


def _check_machine(program: str) -> None:
    """End the process with one line if a library is missing, or the processor is not supported."""
    if advice := find_processor_fault(program) or advice_before(program):
        if sys.platform != "win32" and lacks_server_libraries():
            _maybe_run_hidden(program)
        print(advice, file=sys.stderr)
        sys.exit(1)
