"""Makes the process look like Go's etcd to scripts: its name, and what signals do to it.

    SIGTERM, SIGINT               stop the member (`main`)
    SIGQUIT                       prints the stacks of all threads, and exits with 2
    SIGABRT, SIGSEGV and such     print the stacks, and end the process (in a member: `crash_report`)
    SIGHUP                        ends the process, as it ends Go's etcd
    SIGUSR1, SIGUSR2, the rest    nothing

Upstream: Go's runtime, sigtab_linux_generic.go.
"""

import faulthandler
import os
import signal
import sys
from contextlib import suppress
from pathlib import Path
from typing import Final

from etcdkit.base.host import system

NAME: Final = b"etcd"
STDERR: Final = 2
EXIT_QUIT: Final = 2
# By default each of them ends a process. The watchdog takes SIGALRM over later. Windows imports this, and has none.
IGNORED_SIGNAL_NAMES: Final = ("SIGUSR1", "SIGUSR2", "SIGALRM", "SIGVTALRM", "SIGPROF", "SIGXCPU", "SIGIO")
# Of arg_start in /proc/self/stat, counted from the field after the process's name; arg_end follows. See proc(5).
ARGUMENTS_FIELD: Final = 45


def set_signal_actions() -> None:
    for number in (*(signal.Signals[name] for name in IGNORED_SIGNAL_NAMES), *system.list_linux_signals()):
        signal.signal(number, signal.SIG_IGN)
    signal.signal(signal.SIGQUIT, lambda *_: os._exit(EXIT_QUIT))
    faulthandler.register(signal.SIGQUIT, STDERR, chain=True)
    faulthandler.enable(STDERR)


def set_process_name() -> None:
    """Replace Python's path by `etcd` in the command line that ps, pgrep and pidof show.

    The script's path stays, as the first argument: scripts may look for that, too. Python works with its own copy of
    the arguments. Where /proc does not allow the change, the member runs under Python's name.

    The library setproctitle joins the arguments into one, puts them into the name too, and erases /proc/PID/environ.
    """
    if os.path.basename(sys.argv[0]) == "__main__.py":
        return  # `python -m etcdkit` was called by Python's name
    with suppress(OSError):
        Path("/proc/self/comm").write_bytes(NAME)
    with suppress(OSError, ValueError):  # An emulator, such as QEMU, shows fewer fields.
        fields = Path("/proc/self/stat").read_bytes().rpartition(b")")[2].split()
        start, end = map(int, fields[ARGUMENTS_FIELD : ARGUMENTS_FIELD + 2])
        old = Path("/proc/self/cmdline").read_bytes()
        new = NAME + old[old.find(b"\0") :]
        if len(new) <= len(old) == end - start:
            with open("/proc/self/mem", "r+b", buffering=0) as memory:
                os.pwrite(memory.fileno(), new.ljust(len(old), b"\0"), start)
