"""The table of keys is that of Go's source, and the keys about access let the same clients in as with Go's etcd."""

import json
import re
import ssl
import subprocess
import urllib.request
from pathlib import Path

import pytest

from tests.support.certificates import Authority
from tests.support.go_file_keys import FLAG_NAMES, OTHER_NAMES, REFUSED, WITHOUT_EFFECT
from tests.support.harness import clean_environment, free_port
from tests.support.hosts.installed import started
from tests.support.machine import GO_VERSIONS, go_etcd, lack, need_program
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS

pytestmark = pytest.mark.slow(order=5)

SOURCES = (
    "server/v3@v{}/embed/config.go",
    "server/v3@v{}/etcdmain/config.go",
    "server/v3@v{}/etcdserver/api/v3discovery/discovery.go",
    "client/v3@v{}/config.go",
    "client/pkg/v3@v{}/transport/listener.go",
    "client/pkg/v3@v{}/transport/sockopt.go",
)
STRUCT = re.compile(r"^type (\w+) struct \{\n(.*?)^\}", re.MULTILINE | re.DOTALL)
# Exported names, a type unless it is embedded, and a JSON name if there is one.
FIELD = re.compile(r'^\t((?:[A-Z]\w*, )*[A-Z]\w*|clientv3\.\w+) +([^`\n]*)(?:`json:"([^",]*))?', re.MULTILINE)


def read_structs(version):
    """Return the bodies of the structs by name. The first file that has a name counts."""
    go_etcd(version)
    need_program("go")
    cache = subprocess.run(["go", "env", "GOMODCACHE"], capture_output=True, text=True, check=True).stdout.strip()
    paths = [Path(cache, "go.etcd.io/etcd", source.format(version)) for source in SOURCES]
    if not paths[0].exists():
        lack(f"source-{version}", "it is not in Go's module cache any more")
    return {name: body for path in reversed(paths) if path.exists() for name, body in STRUCT.findall(path.read_text())}


def keys_of(structs, struct):
    for names, go_type, tag in FIELD.findall(structs.get(struct, "")):
        inner = (go_type.strip() or names).lstrip("*").rpartition(".")[2]
        if tag == "-" or go_type.startswith("func"):
            continue
        for name in [tag] if tag else names.split(", "):
            yield from [f"{name}.{key}" for key in keys_of(structs, inner)] or [name]


def test_the_table_has_the_keys_of_gos_source():
    found = set()
    for structs in map(read_structs, GO_VERSIONS):
        found |= {key for struct in ("Config", "configJSON", "configProxy") for key in keys_of(structs, struct)}

    # "Proxy" is the key `proxy` again.
    assert found - {"Proxy"} == {*FLAG_NAMES, *OTHER_NAMES, *REFUSED, *WITHOUT_EFFECT}


def is_served(url, authority, pair):
    context = ssl.create_default_context(cafile=authority.cert)
    context.load_cert_chain(pair.cert, pair.key)
    try:
        urllib.request.urlopen(f"{url}/health", context=context, timeout=PATIENCE_SECONDS).close()
    except OSError:
        return False
    return True


@pytest.mark.parametrize("program", ["ours", "3.6.18"])
def test_names_and_revocations_of_a_file_keep_clients_out(program, tmp_path):
    etcd = ours_binary("etcd") if program == "ours" else go_etcd(program) / "etcd"
    authority = Authority(tmp_path, "ca")
    server = authority.issue("server")
    clients = {name: authority.issue(name, hosts=["10.0.0.1"]) for name in ("listed", "unlisted", "revoked")}
    url, metrics = (f"https://127.0.0.1:{free_port()}" for _ in range(2))
    settings = {
        "data-dir": tmp_path / "data",
        "listen-client-urls": url,
        "listen-metrics-urls": metrics,
        "listen-peer-urls": f"http://127.0.0.1:{free_port()}",
        "client-transport-security": {
            "cert-file": server.cert,
            "key-file": server.key,
            "trusted-ca-file": authority.cert,
            "allowed-cn": ["server", "listed", "revoked"],
            "skip-client-san-verification": True,
        },
        "ClientTLSInfo": {"CRLFile": authority.revoke(tmp_path / "crl", [clients["revoked"]], der=True)},
    }
    (tmp_path / "etcd.yml").write_text(json.dumps(settings, default=str))

    with started([str(etcd), f"--config-file={tmp_path}/etcd.yml"], clean_environment(), tmp_path):
        assert [name for name, pair in clients.items() if is_served(url, authority, pair)] == ["listed"]
        assert is_served(metrics, authority, clients["listed"])  # although its certificate has another address
