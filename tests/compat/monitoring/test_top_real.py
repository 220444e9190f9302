"""`etcdctl top` with a member of ours and with Go's; names of certificates in `top` and in the audit log."""

import json
import ssl
import subprocess
import urllib.request

import pytest

from etcdkit.cli.common.exits import Exit
from etcdkit.cli.etcdctl.main import run as etcdctl
from tests.support.certificates import Authority
from tests.support.harness import clean_environment, free_port, start_etcd
from tests.support.ours import ours_binary
from tests.support.reference import reference_binary


@pytest.mark.slow
def test_a_client_with_a_certificate_in_all_apis(tmp_path):
    authority, port, secure_port = Authority(tmp_path, "ca"), free_port(), free_port()
    shop, url = authority.issue("shop"), f"https://127.0.0.1:{secure_port}"
    flags = [
        *authority.issue("server").flags(),
        f"--trusted-ca-file={authority.cert}",
        "--client-cert-auth",
        f"--listen-client-urls=http://127.0.0.1:{port},{url}",
        f"--audit-log={tmp_path}/audit.log",
    ]
    context = ssl.create_default_context(cafile=authority.cert)
    context.load_cert_chain(shop.cert, shop.key)

    def output(*words):
        secure = [f"--endpoints={url}", f"--cacert={authority.cert}", f"--cert={shop.cert}", f"--key={shop.key}"]
        return subprocess.check_output([ours_binary("etcdctl"), *secure, *words], text=True, env=clean_environment())

    with start_etcd(tmp_path, binary=ours_binary("etcd"), client_port=port, flags=flags):
        output("put", "/a/\x1b[2J/1", "v")
        for verb, path, body in (("POST", "/v3/kv/put", b'{"key":"Zw=="}'), ("PUT", "/v2/keys/old", b"value=1")):
            urllib.request.urlopen(urllib.request.Request(url + path, body, method=verb), context=context).close()
        page = urllib.request.Request(url + "/dashboard/api/delete", b'{"prefix":"ZA=="}', {"X-Etcd-Dashboard": "1"})
        urllib.request.urlopen(page, context=context).close()
        (top,), text = json.loads(output("top", "-w=json")), output("top", "--limit=1")

    assert [(row["address"], row["writes"]) for row in top["clients"] if row["user"] == "shop"] == [("127.0.0.1", 4)]
    assert [row["prefix"] for row in top["prefixes"]] == ["/a/\\x1b[2J/", "g", "/v2/keys/old", "d"]
    names = [line[60:] for line in text.splitlines()[2:]]
    assert names[:2] + names[-3:] == ["CLIENT", "127.0.0.1 shop", "PREFIX", "/a/\\x1b[2J/", "(other)"]
    lines = [json.loads(line) for line in (tmp_path / "audit.log").read_text().splitlines()]
    assert [(line["api"], line["certificate"]) for line in lines] == [
        (api, "shop") for api in ("grpc", "gateway", "v2", "dashboard")
    ]


def test_gos_etcd_gets_a_clear_message(tmp_path, capfd):
    with start_etcd(tmp_path, binary=reference_binary("etcd")) as member, pytest.raises(Exit):
        etcdctl([f"--endpoints={member.endpoint}", "top"])

    assert "does not count its load by client: upstream etcd" in capfd.readouterr().err


@pytest.mark.parametrize("word", ["--depth=0", "--depth=5", "--limit=-1", "--sort-by=name", "-w=fields", "prefix"])
def test_bad_arguments_are_refused_before_any_request(word, tmp_path):
    with pytest.raises(Exit, match="must be|only the formats|no arguments"):
        etcdctl([f"--endpoints=unix://{tmp_path}/nothing", "top", word])
