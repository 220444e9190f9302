"""Leader election: of many candidates one leads, and if it dies another one does. Type this in three terminals, with a
name of its own in each, and stop the one that leads:

    .venv/bin/python examples/elect.py anna

Everybody can ask who leads: etcdctl elect --listen leader
"""

import os
import sys
from contextlib import suppress

from etcdkit import Client, Leadership

ETCD = os.environ.get("ETCD", "http://127.0.0.1:2379")
TTL = int(os.environ.get("TTL", "10"))


def main() -> None:
    name = sys.argv[1]

    def lead(leadership: Leadership) -> None:
        print(name, "leads", flush=True)
        leadership.lost.wait()
        print(name, "leads no more", flush=True)

    with suppress(KeyboardInterrupt), Client(ETCD) as client:
        client.election("leader").run(name, lead, ttl=TTL)  # it campaigns again after each loss


if __name__ == "__main__":
    main()
