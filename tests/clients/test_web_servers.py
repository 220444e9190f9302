"""The programs of examples/web in their real servers, with TLS, across a member's restart."""

import ast
import json
import os
import re
import shlex
import shutil
import signal
import socket
import subprocess
import sys
import sysconfig
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from functools import partial
from http.client import HTTPConnection

import pytest

from benchmarks.environments import python_environment
from etcdkit.testing import EtcdServer, factories
from tests.support.manual.page_blocks import read_blocks
from tests.support.patience import PATIENCE_SECONDS, wait_until
from tests.support.reference import REPOSITORY

pytestmark = pytest.mark.slow(order=4)

EXAMPLE = REPOSITORY / "examples/web"
REQUIREMENTS = ("celery==5.7.0", "fastapi==0.171.0", "flask==3.1.3", "gunicorn==27.0.1", "httpx==0.29.0")
tls_server = factories.etcd_server(tls=True, scope="module")
member = factories.etcd_env("tls_server")
# A program that is imported just before a fork. Its thread stands for one in the middle of a TLS handshake.
IN_A_HANDSHAKE = """
import threading, time
from etcdkit.base.host.forks import fork_lock

def shake_hands():
    with fork_lock():
        guarded.append(True)
        has_begun.set()
        time.sleep(0.5)
        guarded.clear()

def create_app(create=create_app):
    app = create()
    threading.Thread(target=shake_hands).start()
    has_begun.wait()
    return app

guarded, has_begun = [], threading.Event()
os.register_at_fork(after_in_child=lambda: guarded and logging.info("forked in a handshake"))
"""


class Application:
    """The example's files in a folder. Only their time limits are changed, for a busy machine."""

    def __init__(self, folder):
        self.folder = folder
        self.log = folder / "log"
        self.process = None
        for path in EXAMPLE.glob("*.py"):
            code = path.read_text().replace("Client()", f"Client(timeout={PATIENCE_SECONDS})")
            (folder / path.name).write_text(code.replace("ttl=10", "ttl=600"))

    def start(self, command, *sockets, program=(sys.executable, "-m")):
        with self.log.open("w") as log:
            options = {"stdout": log, "stderr": log, "pass_fds": [each.fileno() for each in sockets]}
            words = [*program, *shlex.split(command)]
            self.process = subprocess.Popen(words, cwd=self.folder, start_new_session=True, **options)

    def wait(self, condition):
        return wait_until(condition, self.log.read_text, needs=self.process)

    def logged(self, pattern):
        return re.findall(pattern, self.log.read_text())

    def close(self):
        if self.process is not None:
            with suppress(ProcessLookupError):
                os.killpg(self.process.pid, signal.SIGKILL)
            self.process.wait()
            self.process = None
            print(self.log.read_text())


@pytest.fixture
def client(member):
    with member.client(timeout=PATIENCE_SECONDS) as client:
        client.put("config/currency", "EUR")
        yield client


@pytest.fixture
def application(client, tmp_path, monkeypatch):
    (libraries,) = python_environment("web", *REQUIREMENTS).glob("lib/*/site-packages")
    monkeypatch.setenv("PYTHONPATH", str(libraries), prepend=os.pathsep)
    for name in ("HOME", "XDG_RUNTIME_DIR"):  # for gunicorn's control socket
        monkeypatch.setenv(name, str(tmp_path))
    with closing(Application(tmp_path)) as application:
        yield application


@pytest.fixture
def listener():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        yield listener


def post(listener):
    with closing(HTTPConnection(*listener.getsockname(), timeout=PATIENCE_SECONDS)) as connection:
        connection.request("POST", "/orders")
        return json.load(connection.getresponse())


def check_restart(application, member, client, order):
    """An order waits for the lock while the member restarts. Then the mirror follows a change."""
    assert order() == {"number": "1", "currency": "EUR"}
    with ThreadPoolExecutor() as threads:
        with client.lock("ordering", ttl=600):
            waiting = threads.submit(order)
            application.wait(lambda: client.count("ordering/") == 2)
            member.kill()
            member.start()
            assert client.get("orders").text == "1" and not waiting.done()
        assert waiting.result()["number"] == "2"
    client.put("config/currency", "CHF")
    application.wait(lambda: order()["currency"] == "CHF")
    application.wait(lambda: client.count("ordering/") == 0)
    assert not application.logged("Traceback")


def test_the_page_shows_the_program_for_fastapi():
    shown = [block.text for block in read_blocks() if block.page == "docs/develop/web.md"]
    assert shown == ["# api.py\n" + (EXAMPLE / "api.py").read_text()]


def test_the_tests_of_the_example_pass_and_leave_the_cluster_of_the_shell_alone(application, client):
    revision = client.put("config/currency", "USD")

    application.start("pytest -p no:cacheprovider")

    assert application.process.wait(PATIENCE_SECONDS) == 0 and application.logged("3 passed")
    assert client.put("last", "") == revision + 1


def test_the_tests_of_the_scheduler_pass(application, tmp_path):
    example = shutil.copytree(REPOSITORY / "examples/scheduler", tmp_path / "scheduler")
    service = (example / "service.py").read_text()
    assert len(service.splitlines()) < 60
    (example / "service.py").write_text(service.replace("Client()", f"Client(timeout={PATIENCE_SECONDS})"))

    application.start("pytest -p no:cacheprovider scheduler")

    assert application.process.wait(PATIENCE_SECONDS) == 0 and application.logged("3 passed")


@pytest.mark.parametrize("cause", ["SIGTERM", "a revoked role"])
def test_the_scheduler_stops_its_server(application, listener, tmp_path, cause):
    with EtcdServer(root_password="secret") as server, server.client(timeout=PATIENCE_SECONDS) as root:
        root.auth.add_user("app", "secret"), root.auth.add_role("app"), root.auth.grant_role("app", "app")
        for prefix in ("config/", "jobs/", "reports/"):
            root.auth.grant("app", "READWRITE", prefix=prefix)
        root.put("config/recipient", "sales"), root.queue("jobs").put("report", id="march")
        login = f"Client({server.endpoint!r}, user='app', password='secret', timeout={PATIENCE_SECONDS})"
        service = (REPOSITORY / "examples/scheduler/service.py").read_text()
        (tmp_path / "service.py").write_text(service.replace("Client()", login))
        application.start(f"uvicorn service:app --fd {listener.fileno()}", listener)
        application.wait(lambda: root.get("reports/march") and application.logged("startup complete"))

        if cause == "SIGTERM":
            application.process.terminate()
        else:
            root.auth.revoke_role("app", "app"), root.queue("jobs").put("report", id="april")

        application.process.wait(PATIENCE_SECONDS)
    assert application.logged("shutdown complete" if cause == "SIGTERM" else "(?s)PermissionDenied.*shutdown failed")


def test_fastapi(application, member, client, listener):
    application.start(f"uvicorn api:app --fd {listener.fileno()}", listener)
    check_restart(application, member, client, partial(post, listener))


@pytest.mark.full(cases=["sync-", "gthread --threads=4---preload", "gevent-"])
@pytest.mark.parametrize("preload", ["", "--preload"])
@pytest.mark.parametrize("worker", ["sync", "gthread --threads=4", "gevent"])
def test_flask_under_gunicorn(application, member, client, listener, worker, preload):
    def all_workers_see_a_change():
        client.put("config/other", "")
        workers = set(application.logged(r"Booting worker with pid: (\d+)"))
        return len(workers) == 2 and workers <= set(application.logged(r"\[(\d+)\] \d+ settings have changed"))

    def order_together():
        with ThreadPoolExecutor(8) as threads:
            orders = list(threads.map(post, [listener] * 8))
        assert len({order["number"] for order in orders}) == 8
        return {order["currency"] for order in orders}

    application.start(
        f"gunicorn shop:create_app() -b fd://{listener.fileno()} -w 2 --timeout=600 -k {worker} {preload}", listener
    )
    application.wait(all_workers_see_a_change)  # before any request
    check_restart(application, member, client, partial(post, listener))
    application.wait(lambda: order_together() == {"CHF"})


@pytest.mark.parametrize("option", ["--lazy-apps", "--py-call-uwsgi-fork-hooks"])
def test_flask_under_uwsgi(application, member, client, listener, monkeypatch, option):
    # This build is a module, and needs no libpython, which many installations lack.
    program = python_environment("uwsgi", "pyuwsgi==2.0.31") / "bin/uwsgi"
    ours = [str(REPOSITORY / "src"), sysconfig.get_path("platlib")]
    monkeypatch.setenv("PYTHONPATH", os.pathsep.join([os.environ["PYTHONPATH"], *ours]))
    (options,) = re.findall(
        "`uwsgi --http-socket :8000 (.*) --lazy-apps`", (REPOSITORY / "docs/develop/web.md").read_text()
    )
    # The hang is a rare race. Its cause is certain: a worker that Python does not know as a process of its own.
    with (application.folder / "shop.py").open("a") as file:
        file.write("import os\nlogging.info('known')\n")
        file.write(IN_A_HANDSHAKE)
        file.write("os.register_at_fork(after_in_child=lambda: logging.info('known'))\n")

    def all_workers_are_known():
        workers = set(application.logged(r"spawned uWSGI worker \d \(pid: (\d+)"))
        return len(workers) == 2 and workers <= set(application.logged(r"\[(\d+)\] known"))

    command = f"--http-socket fd://{listener.fileno()} --need-app {options} {option}"
    application.start(command, listener, program=[program])
    application.wait(all_workers_are_known)
    assert not application.logged("Exception ignored|forked in a handshake")
    check_restart(application, member, client, partial(post, listener))


def test_celery(application, member, client, tmp_path, monkeypatch):
    def order():
        command = [sys.executable, "-m", "celery", "-A", "tasks", "call", "tasks.order"]
        task = subprocess.check_output(command, cwd=tmp_path, text=True).strip()
        for message in (tmp_path / "data_out").iterdir():  # only now: the worker would read a half-written file
            message.rename(tmp_path / "data_in" / message.name)
        (result,) = application.wait(lambda: application.logged(rf"{task}\] (?:succeeded in \S+|raised) (.*)\n"))
        return ast.literal_eval(result)

    monkeypatch.setenv("CELERY_BROKER_URL", "filesystem://")
    for name in ("data_in", "data_out"):
        (tmp_path / name).mkdir()
    (tmp_path / "celeryconfig.py").write_text(f"worker_proc_alive_timeout = {PATIENCE_SECONDS}")
    monkeypatch.setenv("CELERY_CONFIG_MODULE", "celeryconfig")
    application.start("celery -A tasks worker -c 2 -l INFO --without-mingle --without-gossip --without-heartbeat")
    application.wait(lambda: application.logged(r" ready\."))
    check_restart(application, member, client, order)
