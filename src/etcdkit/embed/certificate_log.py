"""Logs when a member's certificates expire: each new date once, and a near one every day."""

import asyncio
import logging
import time
from collections.abc import Callable, Mapping
from typing import Final

from etcdkit.base.certificates.expiry import WARNING_SECONDS, format_expiry
from etcdkit.base.log import log_info, log_warn

CHECK_SECONDS: Final = 24 * 3600.0


async def log_expiries(find_expiries: Callable[[], Mapping[str, int]], log: logging.Logger) -> None:
    """Run until cancelled. `find_expiries` returns Unix seconds by path."""
    logged: Mapping[str, int] = {}
    while expiries := find_expiries():
        for path, expiry in expiries.items():
            left = expiry - time.time()
            if left < WARNING_SECONDS:
                text = "certificate expires soon" if left > 0 else "certificate has expired"
                log_warn(log, text, path=path, not_after=format_expiry(expiry))
            elif logged.get(path) != expiry:
                log_info(log, "certificate is valid", path=path, not_after=format_expiry(expiry))
        logged = expiries
        await asyncio.sleep(CHECK_SECONDS)
