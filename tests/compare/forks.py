"""Starts members through the test launcher of their own release. Importing etcd each time would double the CPU time."""

import json
import signal
import socket
import subprocess
import threading
from pathlib import Path

from etcdkit.throwaway.process import OURS
from tests.support.harness import ForkedEtcd, clean_environment

# The launcher is no public name, so its package differs between releases.
RUN_LAUNCHER = """
import importlib, pathlib, sys, etcdkit
package = pathlib.Path(etcdkit.__file__).parent
[path] = package.rglob("launcher.py")
importlib.import_module(".".join(path.relative_to(package.parent).with_suffix("").parts)).main(int(sys.argv[1]))
"""


class ReleaseLauncher:
    """The launcher kills its members when this process ends."""

    def __init__(self, programs, environment):
        ours, its = socket.socketpair()
        with ours, its:
            command = [programs / "python", "-P", "-c", RUN_LAUNCHER, str(its.fileno())]
            self._process = subprocess.Popen(command, pass_fds=[its.fileno()], env=clean_environment(environment))
            self._connection = ours.makefile("rw")
        self._lock = threading.Lock()

    def ask(self, **request):
        with self._lock:
            print(json.dumps(request), file=self._connection, flush=True)
            return json.loads(self._connection.readline())

    def fork(self, command, log):
        log.touch()
        return ForkedMember(self, self.ask(start=[OURS, *command[1:]], log=str(log), is_small=False)["pid"])


def has_exited(pid):
    try:
        return ") Z " in Path(f"/proc/{pid}/stat").read_text()
    except OSError:
        return True


class ForkedMember(ForkedEtcd):
    def __init__(self, launcher, pid):
        self._launcher = launcher
        self._code = None
        self.pid = pid

    def poll(self):
        # Asking the launcher blocks the event loop, so it is asked only about a process that has exited.
        if self._code is None and has_exited(self.pid):
            self._code = self._launcher.ask(poll=self.pid)["code"]
        return self._code

    def send_signal(self, number):
        self._launcher.ask(signal=int(number), pid=self.pid)

    def pause(self):
        # The launcher of the previous release cannot tell whether it has stopped. These faults last for seconds, so it
        # does not matter which thread stops last.
        self.send_signal(signal.SIGSTOP)
