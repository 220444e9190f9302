"""Programs that fork, for `test_client_forks`. Arguments: the function, and "gevent" to patch Python first.

The client is that of etcdctl's variables. A program fails with an exception, in the parent or in a child.
"""

import sys

if "gevent" in sys.argv:
    from gevent import monkey

    monkey.patch_all()

import ctypes
import logging
import os
import signal
import ssl
import threading
import time
import traceback

from etcdkit import Client, EtcdError
from etcdkit.client.sync import mirror
from tests.support.patience import PATIENCE_SECONDS, wait_until

TTL = 600
mirror.CATCH_UP_SECONDS = PATIENCE_SECONDS
client = Client(timeout=PATIENCE_SECONDS)


def start_child(work, fork=os.fork):
    if pid := fork():
        return pid
    try:
        signal.alarm(int(PATIENCE_SECONDS))
        work()
    except BaseException:
        traceback.print_exc()
        os._exit(1)
    os._exit(0)


def join(pid):
    assert os.waitpid(pid, 0)[1] == 0


def together(work, count):
    """Return the results of so many threads."""
    results, barrier = [], threading.Barrier(count)

    def run():
        barrier.wait()
        results.append(work())

    threads = [threading.Thread(target=run) for _ in range(count)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    return results


def the_parent_gets_all_changes():
    seen = []

    def write():
        logging.basicConfig()
        own = Client(timeout=PATIENCE_SECONDS)
        for number in range(20):
            own.put(f"config/{number}", "")
        assert len(seen) == 1

    with client.mirror("config/", on_change=seen.extend) as config:
        client.put("config/first", "")
        wait_until(lambda: seen)
        join(start_child(write))
        config.wait(client.put("config/last", ""))
        assert len(config) == 22


def what_a_dead_parent_held_expires():
    def outlive():
        wait_until(lambda: client.count("held/") == 0)
        time.sleep(1)  # for a registration that would come back
        assert client.count("held/") == 0
        client.put("expired", "")

    def hold():
        with client.election("held/leader").campaign("a", ttl=5), client.register("held/a", "", ttl=5):
            start_child(outlive)
            os._exit(0)

    join(start_child(hold))
    wait_until(lambda: client.get("expired"))


def a_waiter_gets_the_lock_only_in_the_parent():
    outcomes = []

    def wait():
        try:
            outcomes.append(client.lock("job", ttl=TTL).acquire())
        except EtcdError as error:
            outcomes.append(error)

    def child():
        assert "parent process" in str(wait_until(lambda: outcomes)[0])

    with client.lock("job", ttl=TTL):
        threading.Thread(target=wait).start()
        wait_until(lambda: client.count("job/") == 2)
        pid = start_child(child)
    join(pid)
    assert wait_until(lambda: outcomes) == [True] and client.count("job/") == 1


def a_child_leaves_the_connections_alone():
    def child():
        changes.close()
        saved.kv.put(b"a", b"child")
        assert saved._pool.find_ready(0).channel._sock.getsockname() != address
        client.close()

    saved = client.rpc
    with client.watch("a") as changes:
        stream = changes._watcher._stream
        for fork in (os.fork, ctypes.PyDLL(None).fork):  # the second runs no hook, as in uWSGI
            saved.kv.get(b"a")
            address = saved._pool.find_ready(0).channel._sock.getsockname()
            join(start_child(child, fork))
            assert changes.read().kv.text == "child" and changes._watcher._stream is stream


def a_daemon_keeps_its_files():
    def child():
        os.closerange(3, 50)
        files = [os.open(os.devnull, os.O_WRONLY) for _ in range(3, 50)]
        client.put("a", "child")
        client.close()
        assert all(os.path.samestat(os.fstat(file), os.stat(os.devnull)) for file in files)

    client.get("a")
    together(lambda: client.get("a"), 1)
    join(start_child(child))


def all_first_readers_wait():
    def child():
        Client(timeout=PATIENCE_SECONDS).put("config/mode", "new")
        assert together(lambda: config["mode"].text, 8) == ["new"] * 8
        assert sum(thread.name.startswith("mirror") for thread in threading.enumerate()) == 1

    client.put("config/mode", "old")
    with client.mirror("config/") as config:
        join(start_child(child))


def only_a_read_resumes_a_mirror():
    seen = []

    def child():
        with client:
            client.put("config/mode", "new")
            time.sleep(0.5)  # for an `on_change` that would repeat the parent's work
            assert not seen
        client.put("config/mode", "newer")
        assert config["mode"].text == "newer"  # the close came before the first read
        config.wait(client.put("config/mode", "newest"))
        wait_until(lambda: len(seen) == 2)

    with client.mirror("config/", on_change=seen.extend) as config:
        join(start_child(child))


def gevent_patches_after_the_fork():
    def child():
        from gevent import monkey

        monkey.patch_all()
        revisions = together(lambda: client.put("config/mode", "new"), 10)
        assert len(set(revisions)) == 10
        config.wait(max(revisions))
        assert Client(timeout=PATIENCE_SECONDS).get("config/mode") == config["mode"]

    with client.mirror("config/") as config:
        join(start_child(child))


def eventlet_patches_after_the_fork():
    def child():
        import eventlet

        logging.getLogger("eventlet").setLevel(logging.CRITICAL)  # it complains about any late patch
        eventlet.monkey_patch()
        assert len(set(together(lambda: client.put("a", ""), 5))) == 5

    client.get("a")
    join(start_child(child))


def a_fork_waits_for_a_step_of_a_handshake():
    import asyncio

    from etcdkit import AsyncClient

    inside = threading.Event()

    def slowly(step):
        def run(tls):
            inside.set()
            time.sleep(0.2)
            inside.clear()
            step(tls)

        return run

    def child():
        assert not inside.is_set()
        client.get("a")

    for kind in (ssl.SSLSocket, ssl.SSLObject):
        kind.do_handshake = slowly(kind.do_handshake)
    for connect in (lambda: client.get("a"), lambda: asyncio.run(AsyncClient(timeout=PATIENCE_SECONDS).get("a"))):
        thread = threading.Thread(target=connect)
        thread.start()
        while thread.is_alive() and not inside.wait(0.1):
            pass
        join(start_child(child))
        thread.join()


globals()[sys.argv[1]]()
