"""Other tests again, with servers on h2. A process chooses its servers' HTTP/2 once, so they run in a new one."""

import os
import subprocess
import sys

import pytest

from etcdkit.transport.http2.server import IMPLEMENTATION
from tests.support.patience import INSTALL_SECONDS
from tests.support.reference import REPOSITORY

pytestmark = [
    pytest.mark.slow(order=2),
    pytest.mark.skipif(IMPLEMENTATION == "h2", reason="all tests run on h2 already"),
]

# It fails unless the members of that run use the implementation that was asked for.
PROOF = "tests/e2e/test_http2_choice.py::test_members_of_the_tests_follow_the_variable"
PARTS = {
    "transport": [
        f"tests/unit/transport/test_{name}.py"
        for name in ("conduct", "fields", "http2_client", "http_bridge", "server", "session", "session_budget", "turns")
    ],
    "attacks": ["tests/e2e/limits/test_http2_attacks.py", "tests/e2e/limits/test_garbage.py"],
    "compat": [
        "tests/compat/etcdctl/test_real_etcdctl_on_ours.py",
        "tests/compat/api/test_errors_real.py",
        "tests/compat/api/test_limits_real.py",
    ],
}


@pytest.mark.full(cases=["attacks"])
@pytest.mark.parametrize("part", PARTS)
def test_passes_on_h2(part, tmp_path):
    command = [sys.executable, "-m", "pytest", "-q", "-pno:cacheprovider", f"--basetemp={tmp_path}", PROOF]
    inherited = {name: value for name, value in os.environ.items() if not name.startswith("PYTEST_")}

    done = subprocess.run(
        [*command, *PARTS[part]],
        cwd=REPOSITORY,
        env={**inherited, "ETCDKIT_HTTP2": "h2"},
        capture_output=True,
        text=True,
        timeout=INSTALL_SECONDS,
        check=False,
    )

    assert done.returncode == 0, done.stdout + done.stderr
