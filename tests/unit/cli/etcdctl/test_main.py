"""What a start of etcdctl costs: nothing is imported that the command does not need."""

import subprocess
import sys
from pathlib import Path

import pytest
from cryptography.hazmat.primitives import serialization

from etcdkit import Client
from etcdkit.testing import EtcdServer
from etcdkit.throwaway.certificates import Certificates
from tests.support.patience import PATIENCE_SECONDS


def imported_by(code: str) -> set[str]:
    done = subprocess.run(
        [sys.executable, "-c", f"import sys\n{code}\nprint(*sys.modules)"], capture_output=True, text=True, check=True
    )
    return set(done.stdout.splitlines()[-1].split())


def test_get_brings_in_only_what_it_needs() -> None:
    modules = imported_by("import etcdkit.cli.etcdctl.main, etcdkit.cli.etcdctl.command.get, etcdkit.client.rpc.client")
    assert not modules & {
        "asyncio",
        "uvloop",
        "click",
        "ssl",
        "json",
        "subprocess",
        "dataclasses",
        "inspect",
        "logging",
        "random",
        "etcdkit.base.host.system",
        "etcdkit.base.display.passwords",
        "etcdkit.transport.http2.client_interface",
    }
    assert not {name for name in modules if name.startswith(("etcdkit.server", "etcdkit.state", "etcdkit.storage"))}


@pytest.mark.medium
@pytest.mark.needs("binding")  # h2 imports logging
def test_a_get_from_an_ip_address_imports_nothing_for_names_or_tls() -> None:
    with EtcdServer() as server:
        modules = imported_by(
            f"from etcdkit.cli.etcdctl.main import run; run(['get', 'k', '--endpoints={server.endpoint}'])"
        )
    assert "etcdkit.client.rpc.client" in modules and not modules & {"encodings.idna", "ssl", "asyncio", "logging"}
    assert not modules & {"etcdkit.client.contexts", "tomllib"}


def test_a_command_without_a_client_brings_no_protobuf_in() -> None:
    modules = imported_by("import etcdkit.cli.etcdctl.main, etcdkit.cli.common.version")
    assert "google.protobuf" not in modules


def test_a_domain_without_records_is_an_error() -> None:
    """The default endpoint could belong to another cluster."""
    done = subprocess.run(
        [sys.executable, "-m", "etcdkit.cli.etcdctl.main", "get", "k", "-d", "no..domain"],
        capture_output=True,
        text=True,
        check=False,
    )
    assert (done.returncode, done.stdout) == (1, "")
    assert done.stderr.startswith("Error: dns lookup errors: lookup _etcd-client-ssl._tcp.no..domain: ")


def etcdctl(line: str, folder: Path) -> subprocess.CompletedProcess[str]:
    """Run a line of the shell, which may redirect the input."""
    command = ["sh", "-c", f'exec "$0" -m etcdkit.cli.etcdctl.main {line}', sys.executable]
    return subprocess.run(
        command, cwd=folder, input="", capture_output=True, text=True, timeout=PATIENCE_SECONDS, check=False
    )


@pytest.mark.slow
@pytest.mark.parametrize(
    ("line", "text"),
    [
        ("--endpoints=127.0.0.1 get a", "address '127.0.0.1': missing port in address"),
        ("--endpoints=127.0.0.1:65536 lock a", "address '127.0.0.1:65536': invalid port"),
        ("--endpoints=127.0.0.1:\u00b2 watch a", "invalid port"),
        ("--endpoints=unix: lease keep-alive 1", "missing path of the socket"),
        ("--endpoints=unix:none put a <&-", "put command needs 1 argument and input from stdin"),
        ("--endpoints=unix:none put a 0>file", "bad file descriptor"),
        ("--endpoints=unix:none watch -i 0>file", "error reading watch request line"),
        (f"--dial-timeout={'9' * 5000}s version", "invalid duration"),
    ],
    ids=lambda text: text[:50],
)
def test_bad_input_gets_one_line(line: str, text: str, tmp_path: Path) -> None:
    done = etcdctl(line, tmp_path)

    assert done.returncode != 0 and "Traceback" not in done.stderr
    assert done.stderr.splitlines()[-1].startswith("Error: ") and text in done.stderr


def test_a_key_with_a_password_is_named(tmp_path: Path) -> None:
    files = Certificates(tmp_path)
    key = serialization.load_pem_private_key(files.key.read_bytes(), None)
    protection = serialization.BestAvailableEncryption(b"secret")
    files.key.write_bytes(key.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, protection))

    done = etcdctl(f"--endpoints=unixs:none --cert={files.cert} --key={files.key} get a", tmp_path)

    assert done.stderr == f"Error: tls: failed to parse private key: {files.key} is protected by a password\n"


@pytest.mark.medium
def test_a_port_alone_and_the_size_of_requests(etcd_server: EtcdServer, etcd: Client, tmp_path: Path) -> None:
    endpoints = f"--endpoints=no-port,:{etcd_server.endpoint.partition(':')[2]}"

    assert etcdctl(f"{endpoints} put a 1", tmp_path).stdout == "OK\n"
    assert "larger than max (6 vs. 5)" in etcdctl(f"{endpoints} --max-request-bytes=5 put a 2", tmp_path).stderr
    assert etcd.get("a").text == "1"


@pytest.mark.medium
def test_a_folder_as_the_target_of_a_snapshot(etcd_server: EtcdServer, tmp_path: Path) -> None:
    (tmp_path / "backups").mkdir()

    done = etcdctl(f"--endpoints={etcd_server.endpoint} snapshot save backups", tmp_path)

    assert done.stderr.endswith("Error: could not rename backups.part to backups (is a directory)\n")
    assert (done.returncode, [path.name for path in tmp_path.iterdir()]) == (5, ["backups"])
