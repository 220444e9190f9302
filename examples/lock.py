"""Exclusive lock: a command runs once at a time, on however many machines it is started. Type this in two terminals:

    .venv/bin/python examples/lock.py backup sleep 10

If its holder dies, the lock is free after TTL seconds. If the holder is cut off from etcd, its command is ended before
somebody else can begin.
"""

import os
import signal
import subprocess
import sys
from contextlib import suppress

from etcdkit import Client, LeaseLost

ETCD = os.environ.get("ETCD", "http://127.0.0.1:2379")
TTL = int(os.environ.get("TTL", "10"))


def main() -> int:
    name, *command = sys.argv[1:]
    with Client(ETCD) as client, client.lock(f"locks/{name}", ttl=TTL) as lock:
        process = subprocess.Popen(command)
        while process.poll() is None:
            if lock.lost.is_set():
                process.terminate()
            with suppress(subprocess.TimeoutExpired):
                process.wait(0.2)
    code = process.returncode
    return code if code >= 0 else 128 - code  # as a shell says that a signal ended it


if __name__ == "__main__":
    try:
        sys.exit(main())
    except LeaseLost as error:
        print(error, file=sys.stderr)
        sys.exit(128 + signal.SIGTERM)
    except KeyboardInterrupt:
        pass
