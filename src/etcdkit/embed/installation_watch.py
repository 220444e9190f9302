"""Prepares a member for an installer that replaces its files, and asks for a restart when one has."""

import asyncio
import logging
from contextlib import suppress
from importlib import import_module
from typing import Final

from etcdkit.base.install.installation import RESTART_ADVICE, is_replaced
from etcdkit.base.log import log_info, log_warn
from etcdkit.base.loop.tasks import run_on_thread
from etcdkit.server.metrics.source import MetricsSource

CHECK_SECONDS: Final = 5.0


async def watch_installation(metrics: MetricsSource, log: logging.Logger) -> None:
    """Run from the end of the start until cancelled."""
    with suppress(Exception):  # for example, no thread can be started. The first HTTP request tries again
        await run_on_thread(_import_http_services)
    while True:
        with suppress(OSError):  # the last result stays
            if is_replaced() != metrics.is_installation_replaced:
                metrics.is_installation_replaced = not metrics.is_installation_replaced
                if metrics.is_installation_replaced:
                    log_warn(log, "cannot send snapshots or defragment", error=RESTART_ADVICE)
                else:
                    log_info(log, "the files of the running release are installed again")
        await asyncio.sleep(CHECK_SECONDS)


def _import_http_services() -> None:
    """The start leaves these out to be fast, but a health check must not depend on the files."""
    import_module("etcdkit.embed.web")
    import_module("etcdkit.api.ops.pprof")
