"""Notifies systemd that the member is ready, or why it waits: datagrams to $NOTIFY_SOCKET (sd_notify(3)).

Upstream: etcdmain.notifySystemd.
"""

import asyncio
import logging
import os
import socket
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from typing import Final

from etcdkit.base.log import log_error, log_info

VARIABLE: Final = "NOTIFY_SOCKET"
READY: Final = b"READY=1"
# Far more than the time between two extensions.
EXTENSION_SECONDS: Final = 600
# systemd drops a datagram above 4,096 bytes, and a character has up to four.
STATUS_CHARACTERS_MAX: Final = 1000


def send_notification(message: bytes, environment: Mapping[str, str], *, may_block: bool = True) -> bool:
    """Send a message; return False if $NOTIFY_SOCKET is not set. Raise OSError if it cannot be delivered."""
    address = environment.get(VARIABLE, "")
    if not address:
        return False
    if address.startswith("@"):
        address = "\0" + address[1:]  # the abstract namespace
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sender:
        sender.setblocking(may_block)
        sender.sendto(message, address)
    return True


def notify_status(text: str) -> None:
    """Set the line that `systemctl status` shows; an empty text removes it."""
    message = b"STATUS=" + text[:STATUS_CHARACTERS_MAX].encode(errors="replace")
    with suppress(OSError):  # a receiver that is behind must not stop the member
        send_notification(message, os.environ, may_block=False)


def extend_start() -> None:
    """Keep systemd's TimeoutStartSec from ending the member for some time."""
    with suppress(OSError):
        send_notification(b"EXTEND_TIMEOUT_USEC=%d" % (EXTENSION_SECONDS * 10**6), os.environ)


@contextmanager
def extending_start() -> Iterator[None]:
    """Keep systemd's TimeoutStartSec from ending the member during the block, and for some time after it."""
    timer: asyncio.TimerHandle

    def extend() -> None:
        nonlocal timer
        extend_start()
        timer = asyncio.get_running_loop().call_later(EXTENSION_SECONDS / 10, extend)

    extend()
    try:
        yield
    finally:
        timer.cancel()


def notify_ready(log: logging.Logger, environment: Mapping[str, str] = os.environ) -> None:
    """Notify systemd, with etcd's log messages."""
    log_info(log, "notifying init daemon")
    try:
        send_notification(READY, environment)
    except OSError as error:
        log_error(log, "failed to notify systemd for readiness", error=error)
        return
    log_info(log, "successfully notified init daemon")
