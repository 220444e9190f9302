"""`etcdctl snapshot save` as a process that starts in milliseconds, because it is forked after its imports."""

import multiprocessing
import os
import resource
import sys
import threading

from etcdkit.admin.backup import follower, save, saver
from etcdkit.cli.etcdctl import main
from etcdkit.cli.etcdctl.command import snapshot
from tests.support.patience import PATIENCE_SECONDS

# A read that is in flight when its member dies is retried this long, and `wait` must outlast that.
COMMAND_SECONDS = PATIENCE_SECONDS / 4
FORKS = multiprocessing.get_context("forkserver")
FORKS.set_forkserver_preload([__name__, save.__name__, snapshot.__name__])


def limit_files(pid, size_bytes):
    """No file can grow beyond this size, as on a full disk; None ends that."""
    limit = resource.RLIM_INFINITY if size_bytes is None else size_bytes
    resource.prlimit(pid, resource.RLIMIT_FSIZE, (limit, resource.RLIM_INFINITY))


def _end_with_the_tests():
    multiprocessing.parent_process().join()
    os._exit(1)


def _run(words, output, file_bytes_max):
    threading.Thread(target=_end_with_the_tests, daemon=True).start()
    for descriptor in (1, 2):
        os.dup2(output.fileno(), descriptor)
    limit_files(0, file_bytes_max)
    os.write(1, b"\n")
    # Only the pauses are shorter than usual.
    follower.NOTE_SECONDS = follower.RECONNECT_SECONDS = 0.1
    follower.LOOK_SECONDS = saver.LOOK_SECONDS = 0.05
    for name in [name for name in os.environ if name.startswith("ETCDCTL_")]:
        del os.environ[name]
    sys.argv = ["etcdctl", *words]
    main.main()


class Archiver:
    """One run. It prints into a pipe, which a full disk does not touch."""

    def __init__(self, endpoint, folder, flags, file_bytes_max=None):
        words = [f"--endpoints={endpoint}", f"--command-timeout={COMMAND_SECONDS}s", "snapshot", "save", *flags]
        reading, writing = FORKS.Pipe(duplex=False)
        self.process = FORKS.Process(target=_run, args=([*words, str(folder)], writing, file_bytes_max), daemon=True)
        self.process.start()
        writing.close()
        os.read(reading.fileno(), 1)  # It has set its limit, so a later one is not overwritten.
        self._printed = bytearray()
        self._reader = threading.Thread(target=self._read, args=(reading,), daemon=True)
        self._reader.start()

    @property
    def printed(self):
        """All but the lines of the client's log."""
        lines = bytes(self._printed).decode().splitlines(keepends=True)
        return "".join(line for line in lines if not line.startswith("{"))

    def signal(self, number):
        os.kill(self.process.pid, number)

    def wait(self):
        """Return the exit code."""
        self.process.join(PATIENCE_SECONDS)
        code = self.process.exitcode
        self.process.kill()
        self._reader.join(PATIENCE_SECONDS)
        assert code is not None and "Traceback" not in self.printed, self.printed
        return code

    def _read(self, reading):
        with reading:
            while data := os.read(reading.fileno(), 65536):
                self._printed += data
