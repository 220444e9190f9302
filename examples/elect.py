"""Leader election: of many candidates one leads, and if it dies another one does. Type this in three terminals, with a
name of its own in each, and stop the one that leads:

    .venv/bin/python examples/elect.py anna

Everybody can ask who leads: etcdctl elect --listen leader
"""

import os
import sys
import time
from contextlib import suppress

from etcdkit import Client, EtcdError, LeaseLost

ETCD = os.environ.get("ETCD", "http://127.0.0.1:2379")
TTL = int(os.environ.get("TTL", "10"))


def lead(client: Client, name: str) -> None:
    """Wait until this candidate leads, and return when it may lead no more."""
    with suppress(LeaseLost), client.election("leader").campaign(name, ttl=TTL) as leadership:
        print(name, "leads", flush=True)
        leadership.lost.wait()
    print(name, "leads no more", flush=True)


def main() -> None:
    with suppress(KeyboardInterrupt), Client(ETCD) as client:
        while True:
            try:
                lead(client, sys.argv[1])
            except EtcdError as error:
                print(error, file=sys.stderr)
                time.sleep(1)


if __name__ == "__main__":
    main()
