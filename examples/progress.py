"""Progress of jobs on many machines, seen in one place. Watch in one terminal, work in another:

    .venv/bin/python examples/progress.py watch
    for step in 25% 50% 75% done; do .venv/bin/python examples/progress.py report resize $step; sleep 1; done

A job that reports nothing for TTL seconds has died.
"""

import os
import sys
from contextlib import suppress

from etcdkit import Client, Compacted, Event

ETCD = os.environ.get("ETCD", "http://127.0.0.1:2379")
TTL = int(os.environ.get("TTL", "60"))


def show(event: Event) -> None:
    if not event.is_delete:
        print(f"{event.kv.name}: {event.kv.text}", flush=True)
    elif event.previous and event.previous.text != "done":
        print(f"{event.kv.name}: died at {event.previous.text}", flush=True)


def watch(client: Client) -> None:
    while True:
        revision, jobs = client.read_all()
        for job in jobs:
            show(Event(job, is_delete=False, previous=None))
        # All that happened after what was read. This ends only if etcd has compacted it away: then read again.
        with suppress(Compacted), client.watch(prefix="", since=revision + 1, previous=True) as events:
            for event in events:
                show(event)


def main() -> None:
    with suppress(KeyboardInterrupt), Client(ETCD, namespace="jobs/") as client:
        match sys.argv[1:]:
            case ["report", job, step]:
                # Not renewed: it expires unless the job reports again.
                client.put(job, step, lease=client.grant_lease(TTL))
            case ["watch"]:
                watch(client)
            case _:
                sys.exit(__doc__)


if __name__ == "__main__":
    main()
