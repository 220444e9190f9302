"""The plugin as such; its fixtures are used all over this folder, and in examples/testing."""

import os
import subprocess
import sys
from importlib.machinery import SourceFileLoader
from pathlib import Path

import pytest

from etcdkit import Client
from etcdkit.base.install.reinstall import describe_reinstall
from etcdkit.base.version import RELEASE
from etcdkit.testing import EtcdServer, installed
from tests.support.patience import PATIENCE_SECONDS, wait_until
from tests.support.reference import reference_binary

SCRIPT = """
import sys
import pytest
before = set(sys.modules)
import etcdkit.testing.pytest_plugin
print(*sorted(set(sys.modules) - before))
"""


def test_a_run_without_its_fixtures_loads_no_client(tmp_path) -> None:
    (tmp_path / "test_other.py").write_text("import sys\ndef test(): assert 'etcdkit.client' not in sys.modules")

    done = subprocess.run([sys.executable, "-m", "pytest"], cwd=tmp_path, capture_output=True, text=True)

    assert done.returncode == 0, done.stdout


def test_the_plugin_costs_those_nothing_who_do_not_use_it() -> None:
    """Neither etcd nor its client is imported, nor anything else of size."""
    done = subprocess.run([sys.executable, "-c", SCRIPT], capture_output=True, text=True, timeout=PATIENCE_SECONDS)

    assert done.stdout.split() == [
        "etcdkit",
        "etcdkit.testing",
        "etcdkit.testing.factories",
        "etcdkit.testing.failure_log",
        "etcdkit.testing.left_open",
        "etcdkit.testing.pytest_plugin",
    ]


def test_pytest_compiles_no_module_of_ours() -> None:
    """It does so with all modules of a distribution that has a plugin, unless something prevents it."""
    from etcdkit.throwaway import ports

    assert isinstance(ports.__loader__, SourceFileLoader)


# Both tests of a pair run at the same time, in two workers, and neither sees the other's keys.
SHARED = """
import pytest

@pytest.mark.parametrize("number", range(2))
def test_it_is_empty(etcd, etcd_server, worker_id, number):
    assert etcd.count() == 0
    etcd.put("a", worker_id)
    with etcd_server.client() as other:
        assert other.get("a").text == worker_id
    # Each worker waits for the other one, so the keys of both are there.
    etcd.rpc.kv.put(b"met/" + worker_id.encode())
    while etcd.rpc.kv.get(b"met/", prefix=True, count_only=True).count < 2:
        pass
"""


@pytest.mark.slow
def test_workers_share_a_running_etcd(tmp_path: Path, etcd_server: EtcdServer, etcd: Client) -> None:
    done = run_pytest(tmp_path, SHARED, f"--etcd-endpoints={etcd_server.endpoint}", "--numprocesses=2", "--dist=each")

    assert "4 passed" in done.stdout, done.stdout
    assert [kv.key for kv in etcd.rpc.kv.get(b"", prefix=True).kvs] == [b"met/gw0", b"met/gw1"]


EARLY_CLIENTS = """
import asyncio, os
import pytest
from etcdkit import AsyncClient, Client, EtcdError

early, passed_on, early_async = Client(), Client(os.environ["ETCDCTL_ENDPOINTS"]), AsyncClient()
named = Client("http://" + os.environ["ETCDCTL_ENDPOINTS"], timeout=600)
later = []

def test_they_raise(etcd_env):
    for call in (
        lambda: early.delete("kept"),
        lambda: early.rpc.kv.delete(b"kept"),
        lambda: early.lock("job").acquire(),
        lambda: passed_on.delete("kept"),
        lambda: asyncio.run(early_async.delete("kept")),
    ):
        with pytest.raises(EtcdError, match="made before etcd_env"):
            call()
    assert named.get("kept")
    later.append(Client())

def test_one_of_an_earlier_test_works(etcd_env):
    assert later[0].get("kept", timeout=600) is None

def test_they_work_without_the_fixture():
    assert early.get("kept", timeout=600)
"""


def test_a_client_from_the_import_does_not_escape_etcd_env(tmp_path, etcd_server, etcd, monkeypatch):
    etcd.put("kept", "1")
    monkeypatch.setenv("ETCDCTL_ENDPOINTS", etcd_server.endpoint)

    done = run_pytest(tmp_path, EARLY_CLIENTS)

    assert "3 passed" in done.stdout, done.stdout
    assert [found.name for found in etcd.scan()] == ["kept"]


IN_ANOTHER_FOLDER = """
def test_it(request, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    request.getfixturevalue("etcd").put("a", "1")
"""


def test_a_relative_program_is_found_after_a_change_of_the_directory(tmp_path):
    (tmp_path / "bin").symlink_to(reference_binary("etcd").parent)

    done = run_pytest(tmp_path, IN_ANOTHER_FOLDER, "--etcd-exec=bin/etcd")

    assert "1 passed" in done.stdout, done.stdout


USES_ETCD = """
from pathlib import Path

def test_it(etcd, etcd_server):
    etcd.put("a", "1")
    print("runs", Path(f"/proc/{etcd_server.member.pid}/exe").resolve())
"""


def hide(folder: Path, library: str) -> None:
    (folder / "conftest.py").write_text(f"import sys; sys.modules[{library!r}] = None")


@pytest.mark.slow
def test_one_line_says_what_to_install(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    hide(tmp_path, "lmdb")
    monkeypatch.setenv("PATH", str(tmp_path))

    done = run_pytest(tmp_path, USES_ETCD)

    advice = f"{describe_reinstall()}, or put a working etcd on the PATH"
    assert done.stdout.count(f"\netcd needs the libraries of a server: {advice}\n") == 1
    assert "\netcd: none in this environment, or on the PATH\n" in done.stdout
    assert "lmdb" not in done.stdout


@pytest.mark.slow
def test_without_the_libraries_the_first_working_etcd_on_the_path_runs(tmp_path, monkeypatch):
    hide(tmp_path, "lmdb")
    folders = {"fails": "#!/bin/sh\nexit 1", "other": "#!/bin/sh\necho hello", "broken": "#!/nonexistent"}
    for name, script in folders.items():
        (tmp_path / name).mkdir()
        (tmp_path / name / "etcd").write_text(script)
        (tmp_path / name / "etcd").chmod(0o755)
    upstream = reference_binary("etcd")
    monkeypatch.setenv("PATH", ":".join([*(str(tmp_path / name) for name in folders), str(upstream.parent)]))
    monkeypatch.setenv("ETCD_VERSION", "v3.5.1")

    done = run_pytest(tmp_path, USES_ETCD, "-s")

    assert f"\netcd: upstream etcd 3.5.1, {upstream}\n" in done.stdout
    assert f"runs {upstream.resolve()}\n" in done.stdout and "1 passed" in done.stdout


def test_a_script_that_ignores_its_arguments_leaves_nothing_running(tmp_path, monkeypatch):
    script, held = tmp_path / "etcd", tmp_path / "held"
    script.write_text(f"#!/bin/sh\nsleep {2 * PATIENCE_SECONDS} >{held}\nexit")
    script.chmod(0o755)
    os.mkfifo(held)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.defpath}")
    monkeypatch.setattr(installed, "VERSION_SECONDS", 1)

    with open(os.open(held, os.O_RDONLY | os.O_NONBLOCK), "rb", buffering=0) as pipe:
        found = installed.find_on_path.__wrapped__()
        wait_until(lambda: pipe.read(1) == b"", "the script's child has ended")

    assert found is None or found.path != str(script)


def test_a_project_may_replace_a_library_with_a_stub(tmp_path):
    (tmp_path / "conftest.py").write_text("import sys, types; sys.modules['lmdb'] = types.ModuleType('lmdb')")

    done = run_pytest(tmp_path, USES_ETCD)

    assert "1 passed" in done.stdout, done.stdout


@pytest.mark.slow
def test_with_the_libraries_the_path_does_not_matter(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", str(reference_binary("etcd").parent))

    done = run_pytest(tmp_path, USES_ETCD, "-s")

    assert f"\netcd: etcdkit {RELEASE}, in this environment\n" in done.stdout
    assert f"runs {Path(sys.executable).resolve()}\n" in done.stdout and "1 passed" in done.stdout


OWN_CLIENT = """
import os
import pytest
from etcdkit import Client
from etcdkit.testing import factories

secure_server = factories.etcd_server(tls=True, root_password="a:b")
secure_etcd = factories.etcd("secure_server")
secure_env = factories.etcd_env("secure_server")
os.environ["ETCDCTL_CERT"] = "the developer's own"

@pytest.fixture
def filled(secure_etcd):
    secure_etcd.put("a", "1")

def test_it_is_reached(filled, secure_env):
    assert os.environ["ETCDCTL_ENDPOINTS"] == secure_env.endpoint
    with Client() as client:
        assert client.get("a").text == "1"

def test_the_variables_are_back():
    assert os.environ["ETCDCTL_CERT"] and "ETCDCTL_PASSWORD" not in os.environ

def test_fails_with_a_member(secure_etcd):
    secure_etcd.rpc.maintenance.defragment()
    assert False

def test_fails_without_one():
    assert False
"""


@pytest.mark.slow
def test_own_clients_reach_the_server_and_a_failure_shows_its_log(tmp_path: Path) -> None:
    done = run_pytest(tmp_path, OWN_CLIENT)

    assert "2 failed, 2 passed" in done.stdout, done.stdout
    _, log = done.stdout.split("Captured log of member etcd")
    assert "defragment" in log.partition("test_fails_without_one")[0]
    assert "serving client traffic" not in log and "earlier lines" not in log


def run_pytest(folder: Path, text: str, *options: str) -> subprocess.CompletedProcess[str]:
    """Run tests in a process of their own."""
    (folder / "test_it.py").write_text(text)
    options = ("-c", "/dev/null", f"--rootdir={folder}", f"--timeout={PATIENCE_SECONDS}", *options)
    return subprocess.run(
        [sys.executable, "-m", "pytest", *options, str(folder)],
        cwd=folder,
        capture_output=True,
        text=True,
        timeout=PATIENCE_SECONDS,
        check=False,
    )
