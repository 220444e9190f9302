"""Configuration: published once, followed by all programs that need it. Follow in one terminal, publish in another:

    .venv/bin/python examples/config.py follow
    .venv/bin/python examples/config.py set db/host 10.0.0.5

`follow` prints the whole configuration, and again after each change.
"""

import os
import sys
import threading
from contextlib import suppress

from etcdkit import Client

ETCD = os.environ.get("ETCD", "http://127.0.0.1:2379")


def follow(client: Client) -> None:
    changed = threading.Event()
    with client.mirror("", on_change=lambda events: changed.set()) as settings:
        while True:
            changed.clear()
            print("# configuration at revision", settings.revision)
            for name, setting in sorted(settings.items()):  # all at one revision, and without a request
                print(name, "=", setting.text)
            sys.stdout.flush()
            changed.wait()


def main() -> None:
    with suppress(KeyboardInterrupt), Client(ETCD, namespace="config/") as client:
        match sys.argv[1:]:
            case ["set", name, value]:
                client.put(name, value)
            case ["follow"]:
                follow(client)
            case _:
                sys.exit(__doc__)


if __name__ == "__main__":
    main()
