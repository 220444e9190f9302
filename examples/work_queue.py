"""Queue: any number of workers take jobs, one worker each job, in the order in which they were put. Type:

    .venv/bin/python examples/work_queue.py put "resize cat.png"
    .venv/bin/python examples/work_queue.py take

`take` waits while the queue is empty. The job of a worker that dies is given back after TTL seconds.
"""

import os
import sys
from contextlib import suppress

from etcdkit import Client

ETCD = os.environ.get("ETCD", "http://127.0.0.1:2379")
TTL = int(os.environ.get("TTL", "10"))


def main() -> None:
    with suppress(KeyboardInterrupt), Client(ETCD) as client:
        queue = client.queue("queue", ttl=TTL)
        match sys.argv[1:]:
            case ["put", text]:
                queue.put(text)
            case ["take"]:
                with queue.take() as job:  # it leaves the queue only when this block ends well
                    print(job.text)
            case _:
                sys.exit(__doc__)


if __name__ == "__main__":
    main()
