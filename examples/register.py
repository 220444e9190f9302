"""Registration: a service is listed for as long as it lives. Type this beside the service:

    .venv/bin/python examples/register.py web1 127.0.0.1:8001

The key belongs to a lease of TTL seconds, which the client renews. After a crash nobody does, and the key expires. If
it expires all the same, because etcd was away for too long, the client writes it again.
"""

import os
import signal
import sys
from contextlib import suppress

from etcdkit import Client

ETCD = os.environ.get("ETCD", "http://127.0.0.1:2379")
TTL = int(os.environ.get("TTL", "10"))


def main() -> None:
    name, address = sys.argv[1:]
    with suppress(KeyboardInterrupt), Client(ETCD, timeout=None) as client:  # no limit: it waits until etcd is there
        with client.register(f"services/{name}", address, ttl=TTL):  # at a normal end the service leaves at once
            print(address, "is registered", flush=True)
            signal.pause()


if __name__ == "__main__":
    main()
