"""Loaded into the soak's members: no run lasts a day, and no flag makes the daily scrub come sooner."""

import os
import sys

if any(word.endswith("/etcd") for word in sys.orig_argv[:2]):
    from etcdkit.server.upkeep import scrub

    scrub.INTERVAL_SECONDS = float(os.environ.get("SCRUB_SECONDS", "30"))
