"""Runs `etcd` uncompiled and with upstream's failpoints: `python -m tests.robustness.launcher FLAGS`.

GOFAIL_HTTP         the address of gofail's protocol
GOFAIL_FAILPOINTS   failpoints that are active from the start: `name=action;name=action`
FAILPOINT_STRIKES   the file that gets a line for each strike
"""

import os
import threading

from etcdkit.base.install.stale_build import prefer_sources
from tests.robustness.gofail import Failpoints, Server


def main():
    prefer_sources()
    from etcdkit.cli.programs import etcd
    from tests.robustness.places import PLACES, wrap

    failpoints = Failpoints(list(PLACES), os.environ.get("FAILPOINT_STRIKES", os.devnull))
    for name, place in PLACES.items():
        wrap(name, place, failpoints)
    for setting in filter(None, os.environ.get("GOFAIL_FAILPOINTS", "").split(";")):
        failpoints.activate(*setting.split("=", 1))
    if address := os.environ.get("GOFAIL_HTTP"):
        threading.Thread(target=Server(address, failpoints).serve_forever, daemon=True).start()
    etcd()


if __name__ == "__main__":
    main()
