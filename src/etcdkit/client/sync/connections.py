"""The connections of the sync client. Like `runtime`, this file is not generated.

Rules
  * A thread or greenlet has its connections to itself, from its first call to its end. So a call needs no mutex.
  * Then the next thread gets them, and checks each before its first use. Many servers start a thread for each request.
  * Connections that the program has seen as `client.rpc` are never passed on: it may still use them.
  * Nor are those of a login: in a program with one thread, they would stay open without a use.
"""

import os
import socket
import sys
import threading
from collections import deque
from contextlib import suppress
from typing import Final, Protocol
from weakref import WeakValueDictionary

from etcdkit.client.options import Options
from etcdkit.client.reentry import count_entries
from etcdkit.client.rpc.client import Login, RpcClient
from etcdkit.client.rpc.own_watch import OwnWatcher
from etcdkit.pb import rpc_pb2 as rpc

# The connections of so many ended threads stay open. Under load, each is taken again at once, so a few are enough.
IDLE_THREADS_MAX: Final = 8
# So many clients of a process keep any. A program may make one for each request, and leave it to the garbage collector.
IDLE_CLIENTS_MAX: Final = 8
# After so long they are not reused: a firewall may have dropped them all, and each check would then take a second.
UNUSED_SECONDS_MAX: Final = 30.0

# The idle connections of each client, by identity. The client whose thread has ended last comes last.
_idle_of_clients: WeakValueDictionary[int, deque[_Clients]] = WeakValueDictionary()


class _Lifecycle(Protocol):
    closings: int


class _Clients:
    """The clients of one thread. Their connections are closed when nothing refers to this object."""

    def __init__(self, lifecycle: _Lifecycle) -> None:
        self._lifecycle = lifecycle
        self.pid = os.getpid()
        self.closings = lifecycle.closings  # they serve the calls that begin at this count
        # And by the number of interrupted calls: a signal handler must not use their connections.
        self.by_endpoints: dict[tuple[tuple[str, ...], int], RpcClient] = {}
        self.is_over = False  # another thread or a signal handler has closed them
        self.is_exposed = False  # the program may have saved one as `client.rpc`
        self.thread: int | None = threading.get_ident()
        self.sharers = _current_sharers()

    @property
    def is_reusable(self) -> bool:
        is_closed = self.is_over or self.closings < self._lifecycle.closings
        return not (is_closed or self.is_exposed) and self.pid == os.getpid()

    @property
    def is_stale(self) -> bool:
        return any(client._pool.unused_seconds() > UNUSED_SECONDS_MAX for client in self.by_endpoints.values())

    def close(self) -> None:
        """Close the connections, from any thread."""
        if self.thread == threading.get_ident() and not count_entries():
            if not sys.is_finalizing():  # a release may follow, and could not connect again; `__del__` closes them
                self._close_all()
            self.closings = self._lifecycle.closings  # they stay in use: the program may have saved `client.rpc`
            return
        self.is_over = True
        for client in list(self.by_endpoints.values()):
            client.interrupt()

    def __del__(self) -> None:
        if hasattr(self, "by_endpoints"):  # the constructor may have been interrupted
            self._close_all()

    def _close_all(self) -> None:
        for client in list(self.by_endpoints.values()):
            client.close()


def _current_sharers() -> int | None:
    """Return a value that is equal for all that can use each other's sockets. Those of gevent belong to one hub."""
    return None if socket.socket.__module__ == "socket" else threading.get_native_id()


class _Loan:
    """Lives as long as its thread, and then offers the thread's clients to the next one."""

    # Set after the thread has stored this object. Before that, a signal handler's exception would end the loan.
    clients: _Clients | None = None

    def __init__(self, idle: deque[_Clients]) -> None:
        self._idle = idle

    def __del__(self) -> None:
        # At the interpreter's exit, even `sys` may be gone.
        if self.clients is not None and sys and not sys.is_finalizing() and self.clients.is_reusable:
            self.clients.thread = None
            if sum(client._pool.set_idle() for client in self.clients.by_endpoints.values()):
                self._idle.append(self.clients)
                _limit_idle_clients(self._idle)


def _limit_idle_clients(latest: deque[_Clients]) -> None:
    _idle_of_clients.pop(id(latest), None)
    _idle_of_clients[id(latest)] = latest
    for reference in _idle_of_clients.valuerefs()[:-IDLE_CLIENTS_MAX]:
        if (idle := reference()) is not None:
            _idle_of_clients.pop(id(idle), None)
            idle.clear()


class _Watcher(OwnWatcher):
    closings: int  # when it began


class Connections:
    """The connections of one client: each thread and each watch has its own, and a forked process makes new ones."""

    def __init__(self, options: Options, lifecycle: _Lifecycle) -> None:
        self._lifecycle = lifecycle
        self._options = options
        self.login: Login | None = None  # for all of them
        # By class: gevent may patch `threading.local` at any time, and the earlier one is the same for all greenlets.
        self._locals: dict[type, threading.local] = {}
        self._idle: deque[_Clients] = deque(maxlen=IDLE_THREADS_MAX)
        # By their identities. Other than a set, it can be listed while threads add to it.
        self._open: WeakValueDictionary[int, _Clients | _Watcher] = WeakValueDictionary()

    def current(self, endpoints: tuple[str, ...] = (), is_exposed: bool = False) -> RpcClient:
        """Return the client for this thread, connected with these endpoints or with all."""
        local = self._locals.get(threading.local)
        if local is None:
            local = self._locals.setdefault(threading.local, threading.local())
        clients: _Clients | None = getattr(local, "clients", None)
        closings = self._lifecycle.closings
        if clients is None or clients.is_over or clients.closings < closings or clients.pid != os.getpid():
            clients = self._take_clients()
            local.clients = clients
            local.loan = _Loan(self._idle)
            local.loan.clients = clients
        if is_exposed:
            clients.is_exposed = True
        key = endpoints, count_entries()
        client = clients.by_endpoints.get(key)
        if client is None:
            client = clients.by_endpoints.setdefault(key, self._options.connect(RpcClient, endpoints, self.login))
        if clients.is_over:  # just now
            client.interrupt()
        return client

    def _take_clients(self) -> _Clients:
        with suppress(IndexError):  # none is left
            while True:
                clients = self._idle.pop()
                if clients.is_reusable and not clients.is_stale and clients.sharers == _current_sharers():
                    clients.thread = threading.get_ident()
                    return clients
        clients = _Clients(self._lifecycle)
        self._open[id(clients)] = clients
        return clients

    def watch(self, request: rpc.WatchCreateRequest) -> OwnWatcher:
        """Return a watch that ends with these connections."""
        watcher = _Watcher(self._options.connect(RpcClient, (), self.login), request)
        watcher.closings = self._lifecycle.closings
        self._open[id(watcher)] = watcher
        return watcher

    def close(self) -> None:
        """Close the connections of all threads, and end all watches, except those that have begun since the `close`."""
        self._idle.clear()
        for reference in self._open.valuerefs():
            opened = reference()
            if opened is not None and opened.closings < self._lifecycle.closings:
                opened.close()
