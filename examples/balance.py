"""Load balancing: requests go in turn to the nodes that live. Start two web servers, register them, and ask for pages:

    python3 -m http.server 8001 & .venv/bin/python examples/register.py web1 127.0.0.1:8001 &
    python3 -m http.server 8002 & .venv/bin/python examples/register.py web2 127.0.0.1:8002 &
    .venv/bin/python examples/balance.py / / / /

A node is what examples/register.py keeps registered.
"""

import os
import sys
from collections.abc import Iterator
from contextlib import suppress
from itertools import count
from urllib.error import HTTPError
from urllib.request import urlopen

from etcdkit import Client

ETCD = os.environ.get("ETCD", "http://127.0.0.1:2379")


def request(client: Client, path: str, turn: Iterator[int]) -> str:
    """Return the page from the next node that answers."""
    # The list as it is now: nodes come and go.
    nodes = [node.text for node in client.scan("services/")]
    for _ in nodes:
        node = nodes[next(turn) % len(nodes)]
        try:
            with urlopen(f"http://{node}{path}", timeout=10) as page:
                return str(page.read(), "utf-8")
        except HTTPError as answer:
            with answer:
                return str(answer)
        except OSError:
            # A node that has just died is still listed, until its lease expires. Then the next one is asked.
            print(node, "does not answer", file=sys.stderr)
    sys.exit(f"no node for {path}")


def main() -> None:
    turn = count()
    with suppress(KeyboardInterrupt), Client([ETCD]) as client:
        for path in sys.argv[1:]:
            print(request(client, path, turn))


if __name__ == "__main__":
    main()
