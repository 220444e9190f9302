"""The programs that need the libraries of a server. `pip install .` leaves these libraries out.

Without them `etcd` and `etcdutl` run the program of that name that they hide on the PATH, and say so. If there is none,
they say in one line what to install, and so do the few commands of `etcdctl` that work on files of a server.
"""

# Some of these fail on a machine that `_check_machine` refuses.
__lazy_modules__ = [
    "etcdkit.base.install.installation",
    "etcdkit.cli.etcd.collector",
    "etcdkit.cli.etcd.process",
    "etcdkit.cli.etcdutl.main",
]

import gc
import os
import signal
import sys
from contextlib import suppress
from importlib.util import find_spec
from typing import Final, NoReturn

from etcdkit.base.host.processor import find_processor_fault
from etcdkit.base.install.installation import resolve_links
from etcdkit.cli.common.signals import exit_on_termination
from etcdkit.cli.etcd.collector import collect_rarely, lasting_imports
from etcdkit.cli.etcd.process import set_process_name, set_signal_actions
from etcdkit.cli.etcdutl.main import main as run_etcdutl
from etcdkit.embed.libraries import advice_before

# The programs that were tried in this process. A shim, as of pyenv, could otherwise lead back to one for ever.
TRIED_VARIABLE: Final = "ETCDKIT_TRIED_PROGRAMS"


def etcd() -> NoReturn:
    """Run `etcd`."""
    sys.set_lazy_imports("normal")  # A late import may find the files of another release, or no free descriptor.
    exit_on_termination()
    _check_machine("etcd")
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
    collect_rarely()
    code = run_etcdutl()
    gc.freeze()  # spares the collections of Python's exit
    return code


def list_on_path(program: str) -> list[str]:
    """Return all executable files of that name, in the order of the PATH."""
    paths = (os.path.abspath(os.path.join(folder, program)) for folder in os.get_exec_path())
    return [path for path in dict.fromkeys(paths) if os.path.isfile(path) and os.access(path, os.X_OK)]


def _maybe_run_hidden(program: str, advice: str) -> None:
    """Become the next program of that name on the PATH. If this one is not on the PATH, it hides none."""
    own, paths = os.path.realpath(sys.argv[0]), list_on_path(program)
    targets = [os.path.realpath(path) for path in paths]
    if own not in targets:
        return
    tried = [own, *os.environ.get(TRIED_VARIABLE, "").split(os.pathsep)]
    for path in paths[targets.index(own) :]:
        if os.path.realpath(path) not in tried:
            tried.append(os.path.realpath(path))
            print(f"Running {path} instead. etcdkit's {advice}", file=sys.stderr, flush=True)
            ignored = signal.signal(signal.SIGPIPE, signal.SIG_DFL)  # Python ignores it, and the program would, too
            with suppress(OSError):
                os.execve(path, [path, *sys.argv[1:]], {**os.environ, TRIED_VARIABLE: os.pathsep.join(tried)})
            signal.signal(signal.SIGPIPE, ignored)


def _check_machine(program: str) -> None:
    """End the process with one line if a library is missing, or the processor is not supported."""
    if advice := find_processor_fault(program) or advice_before(program):
        # With lmdb, a server was installed here, and another program cannot read its data directories.
        if sys.platform != "win32" and find_spec("lmdb") is None:
            _maybe_run_hidden(program, advice)
        print(advice, file=sys.stderr)
        sys.exit(1)
