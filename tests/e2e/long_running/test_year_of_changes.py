"""Each long-running process follows a change, or says that it cannot (docs/operate/maintenance.md has the table).

The test starts this module as a program on a host of its own, where all ports are free. The logs stay in `tmp_path`.
"""

import asyncio
import re
import subprocess
import sys
import threading
import urllib.request
from base64 import b64encode
from pathlib import Path

import pytest

from etcdkit import AsyncClient, Client, EtcdError
from etcdkit.admin.archive.folder import list_archives
from tests.e2e.archives.reading import metrics, restore
from tests.e2e.long_running.changing_cluster import (
    ANY_MEMBER,
    CA,
    CERT,
    DOMAIN,
    KEY,
    LOGIN,
    MEMBER_TLS,
    ChangingCluster,
    Process,
    url_of,
)
from tests.support.harness import clean_environment
from tests.support.hosts.discovery_host import MAKE_HOST, PREPARE, can_make_a_host
from tests.support.patience import PATIENCE_SECONDS, wait_until
from tests.support.reference import REPOSITORY

pytestmark = pytest.mark.slow(order=3)

ACCESS = {"user": LOGIN, "ca": CA, "cert": CERT, "key": KEY}
FILES = f"--cacert={CA} --cert={CERT} --key={KEY}"
BY_NAME, BY_SRV = f"--endpoints={ANY_MEMBER}", f"--discovery-srv={DOMAIN}"
# Whoever knows only this member cannot follow its replacement.
FIRST_MEMBER = f"--endpoints={url_of('a')}"
NAME_IS_GONE = "no such host"
GATEWAY, STRANDED_GATEWAY, GRPC_PROXY, V2_PROXY = (f"127.0.0.1:{port}" for port in range(23790, 23794))
LEASE_SECONDS = 45
V2_WATCHES = {
    "v2-watch": "watch --forever --recursive --after-index=1 /queue",
    "v2-exec-watch": "exec-watch --recursive --after-index=1 /queue -- printenv ETCD_WATCH_VALUE",
}


def test_each_process_follows_the_changes_or_says_why_not(tmp_path):
    if not can_make_a_host():
        pytest.skip("needs user namespaces")
    (tmp_path / "resolv.conf").write_text("nameserver 127.0.0.1\n")
    command = [*MAKE_HOST, f'{PREPARE} && exec "$0" -m tests.e2e.long_running.test_year_of_changes', sys.executable]
    environment = clean_environment({"PYTHONPATH": str(REPOSITORY)})
    done = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr[-6000:]


def start_processes(lease_id):
    # Most commands end at a failed first login, so they get time. Backups retry, and should fail soon.
    patient = f"--dial-timeout={PATIENCE_SECONDS}s --command-timeout={PATIENCE_SECONDS}s"
    mirror = f"make-mirror --prefix=key --dest-user={LOGIN} {FILES.replace('--', '--dest-')} {ANY_MEMBER}"
    commands = {
        "backup": f"{BY_SRV} snapshot save --dial-timeout=5s --every=5s backup",
        "archiver": f"{BY_SRV} snapshot save --incremental --allow-missing-v2 --every=2s archiver",
        "watch": f"{BY_NAME} {patient} watch key --rev=1",
        "mirror": f"{BY_NAME} {patient} {mirror} --dest-prefix=copy",
        "lock": f"{BY_NAME} {patient} lock --ttl=600 lock",
        "elect": f"{BY_NAME} {patient} elect elect first",
        "observer": f"{BY_NAME} {patient} elect --listen elect",
        "dashboard": f"{BY_NAME} dashboard --port=8080",
        "stranded-backup": f"{FIRST_MEMBER} snapshot save --incremental --allow-missing-v2 --every=2s stranded-backup",
        "stranded-watch": f"{FIRST_MEMBER} {patient} watch key --rev=1",
        "stranded-mirror": f"{FIRST_MEMBER} {patient} {mirror} --dest-prefix=stranded-copy",
    }
    proxies = {
        "gateway": f"gateway start {BY_NAME} --listen-addr={GATEWAY} --retry-delay=1s",
        "stranded-gateway": f"gateway start {FIRST_MEMBER} --listen-addr={STRANDED_GATEWAY} --retry-delay=1s",
        "grpc-proxy": f"grpc-proxy start {BY_NAME} {FILES} --listen-addr={GRPC_PROXY}",
        "v2-proxy": f"--proxy=on --listen-client-urls=http://{V2_PROXY} --initial-cluster=a={url_of('a', 2380)} "
        f"--proxy-refresh-interval=1000 {' '.join(flag for flag in MEMBER_TLS if flag != '--client-cert-auth')}",
    }
    lines = {name: f"etcdctl {FILES} --user={LOGIN} {line}" for name, line in commands.items()}
    lines |= {name: f"etcd {line}" for name, line in proxies.items()}
    keep_alive = f"etcdctl {FILES} --user={LOGIN} {BY_NAME} {patient} lease keep-alive {lease_id:x}"
    running = {"keep-alive": Process("keep-alive", *keep_alive.split())}
    running["keep-alive"].wait_for("keepalived")  # On a busy machine, the others' start could outlast the lease.
    running |= {name: Process(name, *line.split()) for name, line in lines.items()}
    v2 = f"{BY_NAME} --ca-file={CA} --cert-file={CERT} --key-file={KEY} --no-sync --timeout={PATIENCE_SECONDS}s"
    for name, line in V2_WATCHES.items():
        running[name] = Process(name, "etcdctl", *v2.split(), *line.split(), ETCDCTL_API="2")
    return running


def start_clients():
    """Each Python client reads the key whenever its watch reports a change. Return what they have read."""
    seen = {}

    def follow():
        with Client(ANY_MEMBER, **ACCESS, timeout=PATIENCE_SECONDS) as client:
            for _ in client.watch("key", since=1):
                seen["sync"] = client.get("key").text

    async def follow_async():
        async with AsyncClient(ANY_MEMBER, **ACCESS, timeout=PATIENCE_SECONDS) as client:
            async for _ in client.watch("key", since=1):
                seen["async"] = (await client.get("key")).text

    threading.Thread(target=follow, daemon=True).start()
    threading.Thread(target=asyncio.run, args=[follow_async()], daemon=True).start()
    return seen


def fetch(url, body=None, headers=None):
    request = urllib.request.Request(f"http://{url}", body, headers or {})
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=30) as response:
        return response.read().decode()


def read(key, endpoint=ANY_MEMBER):
    access = {"user": LOGIN} if endpoint.startswith("http://") else ACCESS  # TLS settings would forbid it
    with Client(endpoint, **access) as client:
        found = client.get(key)
    return found and found.text


def check_all_work(cluster, running, seen, value):
    """Write a value, and see it arrive through each process that can reach a member."""
    revision = cluster.ask(lambda client: client.put("key", value))
    running["watch"].wait_for(value)
    running["mirror"].wait_until(lambda: read("copy") == value)
    wait_until(lambda: seen == {"sync": value, "async": value}, seen.copy)
    running["gateway"].wait_until(lambda: read("key", f"https://{GATEWAY}") == value)
    running["grpc-proxy"].wait_until(lambda: read("key", f"http://{GRPC_PROXY}") == value)
    running["v2-proxy"].wait_until(lambda: fetch(f"{V2_PROXY}/v2/keys/queue", f"value={value}".encode()))
    for watch in map(running.get, V2_WATCHES):  # These may end with their connection.
        watch.wait_until(lambda watch=watch: value in watch.printed or (watch.poll() and "Error" in watch.printed))
    dashboard = running["dashboard"]
    secret = dashboard.wait_until(lambda: re.search(r"secret=(\S+)\n", dashboard.printed))[1]
    page = {"x-etcd-dashboard": secret, "content-type": "application/json"}
    question, answer = b'{"key": "%s"}' % b64encode(b"key"), b64encode(value.encode()).decode()
    dashboard.wait_until(lambda: answer in fetch("127.0.0.1:8080/dashboard/api/key", question, page))
    for name in ("backup", "archiver"):
        running[name].wait_until(lambda name=name: any(it.revision >= revision for it in list_archives(Path(name))))


def check_holders(cluster, running):
    """The lock and the leadership are still held, and their release reaches the cluster."""
    cluster.ask(lambda client: client.put("elect/next", "second"))
    for name in ("lock", "elect"):
        key = re.search(rf"(?m)^{name}/\w+", running[name].printed)[0]
        running[name].wait_until(lambda key=key: read(key) is not None)
        assert running[name].stop() == 0, running[name].printed
        cluster.ask(lambda client, key=key: client.get(key) is None)
    running["observer"].wait_for("second")


def check_stranded(running, client):
    wait_until(lambda: NAME_IS_GONE in str(pytest.raises(EtcdError, client.get, "key").value), "the client's error")
    with pytest.raises(EtcdError), Client(f"https://{STRANDED_GATEWAY}", **ACCESS, timeout=1) as behind:
        behind.get("key")
    for name in ("backup", "watch", "mirror", "gateway"):
        running[f"stranded-{name}"].wait_for(NAME_IS_GONE)
    running["stranded-backup"].wait_until(lambda: not metrics(Path("stranded-backup"))["last_attempt_successful"])


def play():
    cluster = ChangingCluster()
    running = start_processes(cluster.ask(lambda client: client.rpc.lease.grant(LEASE_SECONDS).ID))
    seen = start_clients()
    stranded = Client(url_of("a"), **ACCESS, timeout=2)
    check_all_work(cluster, running, seen, "january")
    for name, text in {"lock": "lock/", "elect": "first", "observer": "first", "stranded-watch": "january"}.items():
        running[name].wait_for(text)
    running["stranded-mirror"].wait_until(lambda: read("stranded-copy") and stranded.get("key"))

    cluster.renew_certificates()
    cluster.replace_ca()
    for name in "abc":
        cluster.move(name)
    check_all_work(cluster, running, seen, "june")
    running["stranded-watch"].wait_for("june")
    running["stranded-mirror"].wait_until(lambda: read("stranded-copy") == stranded.get("key").text == "june")

    for old, new in ("ad", "be", "cf"):
        cluster.replace(old, new)
        running["v2-proxy"].wait_until(lambda new=new: url_of(new) in fetch(f"{V2_PROXY}/v2/config/local/proxy"))
    renewals = running["keep-alive"].printed.count("keepalived")
    check_holders(cluster, running)
    check_all_work(cluster, running, seen, "december")
    check_stranded(running, stranded)
    running["keep-alive"].wait_until(lambda: running["keep-alive"].printed.count("keepalived") > renewals)
    for name in ("backup", "archiver"):
        running[name].wait_until(lambda name=name: metrics(Path(name))["last_attempt_successful"])
        assert restore(Path(name), "--revision=0")["key"] == "december"


if __name__ == "__main__":
    play()
