"""The command lines about locks and elections that upstream's etcdctl and ours both run."""

import signal
from typing import Final

HELD: Final = [
    ("lock a", 2, signal.SIGINT),
    ("lock a -w json", 1, signal.SIGTERM),
    ("lock a -w fields", 12, signal.SIGTERM),
    ("elect a x -w json", 1, signal.SIGTERM),
    ("elect a 'my proposal'", 2, signal.SIGTERM),
    ("elect a x -w fields", 12, signal.SIGINT),
]

COMMANDS: Final = [
    "lock d -- sh -c 'echo out; echo err >&2; exit 3'",
    "lock d -- sh -c 'cat; env | grep ETCD_ | sort; kill -9 $$'",
    "lock d nosuch --ttl=-1",
    "lock d /etc/passwd",
    "lock d true --ttl=10000000000",
]

REFUSED: Final = ["lock NAME -w table", "elect NAME x -w table"]
