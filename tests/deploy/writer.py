"""Runs in a pod, and writes numbered keys to the endpoint in its argument. It prints each acknowledgement."""

import itertools
import os
import sys
import time
from pathlib import Path

from etcdkit import Client, EtcdError

if __name__ == "__main__":
    access = {}
    if ca := os.environ.get("ETCDCTL_CACERT"):
        Path(ca).write_text(os.environ["CA"])
        access["ca"] = ca
    if user := os.environ.get("ETCDCTL_USER"):
        access |= {"user": user, "password": os.environ["ETCDCTL_PASSWORD"]}
    with Client(sys.argv[1], timeout=2, **access) as client:
        for number in itertools.count():
            try:
                client.put(f"written/{number}", "")
                print("acknowledged", f"written/{number}", time.monotonic(), flush=True)
            except EtcdError as error:
                print("failed", time.monotonic(), error, flush=True)
            time.sleep(0.05)
