"""Semaphore: at most so many commands run at a time, on however many machines. Type this in three terminals:

    .venv/bin/python examples/slots.py downloads 2 sleep 10

If a holder dies, its slot is free after TTL seconds. If it is cut off from etcd, its command is ended.
"""

import os
import subprocess
import sys

from etcdkit import Client, LeaseLost

ETCD = os.environ.get("ETCD", "http://127.0.0.1:2379")
TTL = int(os.environ.get("TTL", "10"))


def main() -> int:
    name, limit, *command = sys.argv[1:]
    with Client(ETCD) as client, client.semaphore(f"slots/{name}", int(limit), ttl=TTL) as slot:
        with subprocess.Popen(command) as process:
            while process.poll() is None:
                if slot.lost.wait(0.2):
                    process.terminate()
                    process.wait()
    return 1 if process.returncode else 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except LeaseLost as error:
        sys.exit(str(error))
    except KeyboardInterrupt:
        pass
