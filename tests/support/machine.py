"""Programs of others that a machine may have or not: PostgreSQL, Prometheus, etcd 3.4, vip-manager, Chromium, Node.

Without one of them, its tests are skipped with the reason. The Makefile names in ETCDKIT_MUST_HAVE what
tools/clients.sh has set up; a test that misses one of those fails, so that no comparison is left out by mistake.
"""

import os
import shutil
import subprocess
from collections.abc import Callable
from functools import cache
from pathlib import Path
from typing import Final, NoReturn

import pytest

from benchmarks.postgresql import succeeds
from etcdkit.base.behavior import BEHAVIORS
from etcdkit.transport.http2.choice import find_binding_fault
from tests.support.patience import INSTALL_SECONDS
from tests.support.reference import REPOSITORY
from tools import releases

MUST_HAVE: Final = "ETCDKIT_MUST_HAVE"
# tools/clients.sh unpacks Debian's package there: installed, it would start a service.
UNPACKED: Final = REPOSITORY / ".clients/debian/usr/bin"
# We compare with the versions that we report.
GO_VERSIONS: Final = tuple(behavior.version for behavior in BEHAVIORS.values())


def find_program(name: str) -> Path | None:
    found = shutil.which(name) or shutil.which(name, path=str(UNPACKED))
    return Path(found) if found else None


def need(what: str, find: Callable[[], Path | None]) -> Path:
    """Return what `find` finds; skip the test where there is nothing, fail it where it must be there."""
    return find() or lack(what, "it is not on this machine (`make test-rest` sets up what it can)")


def need_program(name: str) -> None:
    """Skip the test if that program is not on the PATH."""
    if not shutil.which(name):
        lack(name, "it is not on the PATH (`make dev` names its package)")


def need_compiler() -> None:
    """Skip the test if `cc` is missing, or the headers of the C library."""
    if not (shutil.which("cc") and succeeds(["cc", "-E", "-include", "stdlib.h", "-x", "c", os.devnull])):
        lack("compiler", "there is no C compiler (`make dev` names its packages)")


def need_java() -> None:
    """Skip the test without Maven and a recent JDK. Those of tools/clients.sh come first on the PATH from now on."""
    os.environ["PATH"] = f"{REPOSITORY / '.clients/java/bin'}{os.pathsep}{os.environ['PATH']}"
    if not (all(map(shutil.which, ("java", "javac", "mvn"))) and succeeds(["javac", "--release=25", "--version"])):
        lack("java", "it needs Java 25 or newer, and Maven (`tools/clients.sh java` installs them with micromamba)")


def need_binding() -> None:
    """Skip the test if the binding to libnghttp2 is not built, so that members run on h2."""
    if os.environ.get("ETCDKIT_HTTP2") == "h2":
        pytest.skip("ETCDKIT_HTTP2 turns the binding off")
    if fault := find_binding_fault():
        lack("binding", f"{fault} (`make dev` names the packages that compile it)")


def lack(what: str, reason: str) -> NoReturn:
    """Leave the test: by a failure where `what` must be there."""
    if what in os.environ.get(MUST_HAVE, "").split():
        pytest.fail(f"{what}: {reason}")
    pytest.skip(f"{what}: {reason}")


def go_etcd(version: str) -> Path:
    """Return the folder with Go's `etcd`, `etcdctl` and `etcdutl` of that version; skip the test without it.

    Call it in a test or a fixture: `start_etcd(tmp_path, binary=go_etcd("3.6.18") / "etcd")`.
    """
    assert version in GO_VERSIONS, f"`make test-all` does not build etcd {version}"
    folder = REPOSITORY / ".reference" / version
    if not os.access(folder / "etcdutl", os.X_OK):  # it is built last
        lack(f"etcd-{version}", f"it is not built: `tools/build_etcd.sh {version}` does that, and needs Go")
    return folder


def build_go_program(name: str, folder: Path) -> Path:
    """Build it in the module of tools/build_etcd.sh and with its flags, so the libraries come from Go's cache."""
    need_program("go")
    source, program = REPOSITORY / f"tests/clients/programs/{name}.go", folder / name
    subprocess.run(
        ["go", "build", "-gcflags=all=-dwarf=false", "-ldflags=-w", "-o", program, source],
        cwd=go_etcd("3.7.5") / "source",
        env={**os.environ, "CGO_ENABLED": "0"},
        timeout=INSTALL_SECONDS,
        check=True,
    )
    return program


def need_namespaces() -> None:
    """Skip the test if this user may not create user, network, mount and process namespaces."""
    if not has_namespaces():
        lack("namespaces", "this machine does not allow user namespaces, or lacks `unshare`, `nsenter` or `ip`")


@cache
def has_namespaces() -> bool:
    inside = ["unshare", "--user", "--map-root-user", "--net", "--mount", "--pid", "--fork"]
    return all(map(shutil.which, ("unshare", "nsenter", "ip"))) and succeeds([*inside, "ip", "link", "set", "lo", "up"])


def released_etcd(version: str = releases.PREVIOUS) -> Path:
    """Return the `etcd` of an earlier etcdkit release, or skip the test."""
    reason = f"etcdkit {version} is not installed: `python -m tools.releases {version}` does that"
    return releases.find_etcd(version) or lack("release", reason)
