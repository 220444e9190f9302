"""Tells the operator when a server runs on h2, which is meant for tests and development."""

import logging

from etcdkit.base.log import log_warn
from etcdkit.transport.http2.choice import VARIABLE, find_binding_fault
from etcdkit.transport.http2.server import IMPLEMENTATION


def warn_if_on_h2(log: logging.Logger) -> None:
    if IMPLEMENTATION != "h2":
        return
    from etcdkit.base.install.reinstall import describe_compiling  # its imports would slow down every start

    fault = find_binding_fault()
    log_warn(
        log,
        "HTTP/2 runs in pure Python (h2); this build is too slow for production",
        reason=fault or f"{VARIABLE}=h2",
        advice=describe_compiling() if fault else f"unset {VARIABLE}",
    )
