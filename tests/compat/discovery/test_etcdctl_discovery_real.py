"""`etcdctl --discovery-srv` against the same name server: the real one and ours."""

import re
from pathlib import Path
from typing import Final

import pytest

from tests.support.certificates import Authority
from tests.support.hosts.discovery_host import PLAIN_PORT, SECURE_PORT, can_make_a_host, run_on_a_host

pytestmark = pytest.mark.slow(order=5)

RECORDS: Final = {
    "m1.x.test A": ["127.0.0.1"],
    "_etcd-client._tcp.x.test SRV": [f"0 0 {PLAIN_PORT} m1.x.test."],
    "_etcd-client-app._tcp.x.test SRV": [f"0 0 {PLAIN_PORT} m1.x.test."],
    "_etcd-client-ssl._tcp.secure.test SRV": [f"0 0 {SECURE_PORT} m1.x.test."],
}
SECURE: Final = "-d secure.test --cacert ca.crt"
LINES: Final = (
    "-d x.test put a b",
    "--discovery-srv=x.test --discovery-srv-name=app get a",
    f"{SECURE} --insecure-discovery=false get a",
    # The certificate is one for the domain, not for the host.
    f"{SECURE} --command-timeout=300ms get a",
    f"-d x.test --insecure-discovery=false --endpoints=http://127.0.0.1:{PLAIN_PORT} get a",
    f"-d none.test --endpoints=127.0.0.1:{PLAIN_PORT} get a",
    f"-d x.test --endpoints=127.0.0.1:{PLAIN_PORT} endpoint status",
)


def test_endpoints_from_dns_are_used_alike(tmp_path: Path) -> None:
    if not can_make_a_host():
        pytest.skip("this machine allows no network of the test's own")
    authority = Authority(tmp_path, "ca")
    flags = (
        f"--listen-client-urls=http://127.0.0.1:{PLAIN_PORT},https://127.0.0.1:{SECURE_PORT}",
        *authority.issue("member", hosts=["secure.test"]).flags(),
    )

    said = run_on_a_host(tmp_path, RECORDS, LINES, flags)

    assert [theirs[0] for theirs, _ in said] == [0, 0, 0, 1, 0, 1, 0]
    for line, (theirs, ours) in zip(LINES, said, strict=True):
        assert [plain(text) for text in theirs[1:]] == [plain(text) for text in ours[1:]], line
        assert theirs[0] == ours[0], line


def plain(text: str) -> str:
    """Leave out log lines, the name server's address, and the dot after host names, which ours leaves out, too."""
    return re.sub(r'(?m)^\{"level".*\n| on 127\.0\.0\.1:53|\.(?=:\d)', "", text)
