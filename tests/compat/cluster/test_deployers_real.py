"""A single member starts with the settings of well-known deployers, as upstream does. Each has a network of its own."""

import json
import subprocess
from contextlib import closing, contextmanager
from typing import NamedTuple

import pytest

from tests.support.certificates import Authority
from tests.support.etcdctl import PATIENT_COMMAND, PATIENT_DIAL
from tests.support.harness import clean_environment
from tests.support.hosts.hosts import Hosts
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until
from tests.support.reference import reference_binary

pytestmark = [pytest.mark.slow(order=5), pytest.mark.needs("namespaces"), pytest.mark.needs("ip")]

HOST = "192.168.10.5"
OURS = ours_binary("etcd")
OBSTACLE = "does not protect the peer port"
PAIR = "--cert-file=member.crt --key-file=member.key"
MUTUAL_TLS = f"{PAIR} --trusted-ca-file=ca.crt --client-cert-auth=true"
PEER_TLS = " ".join(flag.replace("--", "--peer-") for flag in MUTUAL_TLS.split())
SERVER_TLS = {"cert-file": "member.crt", "key-file": "member.key", "trusted-ca-file": "ca.crt"}


def urls(clients, peers, *, listen="0.0.0.0"):
    return (
        f"--name=etcd0 --listen-client-urls={clients}://{listen}:2379 --advertise-client-urls={clients}://{HOST}:2379 "
        f"--listen-peer-urls={peers}://{listen}:2380 --initial-advertise-peer-urls={peers}://{HOST}:2380 "
        f"--initial-cluster=etcd0={peers}://{HOST}:2380"
    )


def as_keys(flags):
    return dict(flag.removeprefix("--").split("=", 1) for flag in ["--data-dir=data", *flags.split()])


def file_with(**more):
    tls = SERVER_TLS | {"client-cert-auth": True} | more
    return json.dumps(as_keys(urls("https", "http")) | {"client-transport-security": tls})


class SetUp(NamedTuple):
    endpoint: str
    flags: str = ""
    variables: dict = {}
    file: str = ""


def as_variables(flags):
    pairs = (flag.removeprefix("--").split("=", 1) for flag in flags.split())
    return {"ETCD_" + name.upper().replace("-", "_"): value for name, value in pairs}


PLAIN, SECURE = f"http://{HOST}:2379", f"https://{HOST}:2379"
KARMADA = SetUp(SECURE, f"{urls('https', 'http')} {MUTUAL_TLS} --snapshot-count=10000")
DRUID = SetUp(SECURE, file=file_with())
KOPS = (
    f"{MUTUAL_TLS} {PEER_TLS} --logger=zap --log-outputs=stdout --enable-v2=false --strict-reconfig-check=true "
    "--experimental-initial-corrupt-check=true --initial-cluster-state=new"
)
PIGSTY = as_keys(urls("https", "https", listen=HOST)) | {
    "client-transport-security": SERVER_TLS,
    "peer-transport-security": SERVER_TLS,
    "quota-backend-bytes": 16 << 30,
    "auto-compaction-mode": "periodic",
    "auto-compaction-retention": "24h",
    "log-format": "json",
    "log-outputs": ["log"],
    "enable-log-rotation": True,
    "log-rotation-config-json": '{"maxsize": 100, "maxage": 14, "maxbackups": 0, "localtime": true, "compress": true}',
}
SET_UPS = {
    "Karmada": KARMADA,
    "etcd-druid": DRUID,
    "Bitnami": SetUp(
        SECURE,
        variables=as_variables(f"{urls('https', 'https')} {MUTUAL_TLS} --peer-auto-tls=true")
        | as_variables("--root-password=secret --on-k8s=yes --daemon-user=etcd --cluster-domain=etcd-headless")
        | as_variables("--service-host=10.96.0.7 --service-port-client=2379 --port=tcp://10.96.0.7:2379"),
    ),
    "CIS benchmark": SetUp(
        SECURE, f"--listen-client-urls={SECURE} --advertise-client-urls={SECURE} {MUTUAL_TLS} {PEER_TLS}"
    ),
    "kubeadm, k0s, Talos": SetUp(SECURE, f"{urls('https', 'https', listen=HOST)} {MUTUAL_TLS} {PEER_TLS}"),
    "Cilium": SetUp(
        SECURE,
        f"--listen-client-urls=https://0.0.0.0:2379 --advertise-client-urls={SECURE} {MUTUAL_TLS} "
        "--auto-compaction-retention=1 --listen-metrics-urls=http://0.0.0.0:9963",
    ),
    "Milvus": SetUp(
        PLAIN,
        "-advertise-client-urls=http://127.0.0.1:2379 -listen-client-urls http://0.0.0.0:2379",
        as_variables("--auto-compaction-mode=revision --auto-compaction-retention=1000 --snapshot-count=50000"),
    ),
    "APISIX": SetUp(PLAIN, variables=as_variables(f"{urls('http', 'http')} --enable-v2=true")),
    "Autobase": SetUp(
        PLAIN, variables=as_variables(f"{urls('http', 'http')} --election-timeout=5000 --heartbeat-interval=1000")
    ),
    "kOps": SetUp(SECURE, variables=as_variables(f"{urls('https', 'https')} {KOPS}")),
    "M3": SetUp(
        PLAIN,
        f"--name etcd-0 --listen-peer-urls http://{HOST}:2380 --listen-client-urls {PLAIN},http://127.0.0.1:2379 "
        f"--advertise-client-urls {PLAIN} --initial-advertise-peer-urls http://127.0.0.1:2380 "
        "--initial-cluster etcd-0=http://127.0.0.1:2380 --initial-cluster-token etcd-cluster-1",
        {"ETCDCTL_API": "3"},
    ),
    "Vitess": SetUp(
        PLAIN,
        f"{urls('http', 'http')} --initial-cluster-token=lockserver",
        as_variables("--auto-compaction-mode=revision --auto-compaction-retention=1000")
        | as_variables(f"--quota-backend-bytes={8 << 30} --max-request-bytes={8 << 20}"),
    ),
    "Pigsty": SetUp(SECURE, file=json.dumps(PIGSTY)),
    "auto-tls beside certificates": SetUp(SECURE, file=file_with(**{"auto-tls": True})),
}


class Site:
    """One host, with certificates in its working directory."""

    def __init__(self, folder, hosts):
        self._folder, self._way = folder, hosts.on("host")
        authority = Authority(folder, "ca")
        pair = authority.issue("member", hosts=[HOST, "127.0.0.1"])
        for source, name in ((authority.cert, "ca.crt"), (pair.cert, "member.crt"), (pair.key, "member.key")):
            (folder / name).write_bytes(source.read_bytes())

    def run(self, *command, variables=None):
        return subprocess.run(
            [*self._way, *command],
            cwd=self._folder,
            env=clean_environment(variables),
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=PATIENCE_SECONDS,
        )

    def ctl(self, endpoint, *words, program=None):
        tls = ["--cacert=ca.crt", "--cert=member.crt", "--key=member.key"] if "s://" in endpoint else []
        program = program or reference_binary("etcdctl")
        return self.run(program, f"--endpoints={endpoint}", PATIENT_DIAL, PATIENT_COMMAND, *tls, *words).stdout

    def curl(self, url, *words):
        tls = ["--cacert", "ca.crt", "--cert", "member.crt", "--key", "member.key"]
        return self.run("curl", "--silent", "--write-out", "%{http_code}", *tls, *words, url).stdout

    def _arguments(self, set_up):
        (self._folder / "etcd.yaml").write_text(set_up.file)
        return ["--config-file=etcd.yaml"] if set_up.file else ["--data-dir=data", *set_up.flags.split()]

    def run_to_exit(self, set_up, *more):
        return self.run(OURS, *self._arguments(set_up), *more, variables=set_up.variables)

    @contextmanager
    def serving(self, program, set_up, *more):
        log, command = self._folder / "log", [*self._way, program, *self._arguments(set_up), *more]
        log.write_text("")
        with log.open("a") as output:  # a member may also open the file itself
            environment = clean_environment(set_up.variables)
            member = subprocess.Popen(command, cwd=self._folder, env=environment, stdout=output, stderr=output)
        try:
            wait_until(lambda: "serving client traffic" in log.read_text(), log.read_text, needs=member)
            yield
        finally:
            member.terminate()
            member.wait()


@pytest.fixture
def site(tmp_path):
    with closing(Hosts({"host": [HOST]})) as hosts:
        yield Site(tmp_path, hosts)


@pytest.mark.sample
@pytest.mark.parametrize("set_up", SET_UPS.values(), ids=SET_UPS)
def test_it_takes_over_from_upstream_with_the_same_settings(site, set_up):
    with site.serving(reference_binary("etcd"), set_up):
        assert site.ctl(set_up.endpoint, "put", "key", "value") == "OK\n"
        checked = site.run_to_exit(set_up, "--check")
        assert checked.returncode == 0, checked.stdout
        assert "import upstream's database" in checked.stdout

    with site.serving(OURS, set_up):
        assert site.ctl(set_up.endpoint, "get", "key") == "key\nvalue\n"


with_both = pytest.mark.parametrize("find", [ours_binary, reference_binary], ids=["ours", "upstream"])


@with_both
def test_kops_reads_a_backup_through_a_forced_member_on_unix_sockets(site, tmp_path, find):
    with site.serving(reference_binary("etcd"), SET_UPS["kOps"]):
        site.ctl(SECURE, "put", "key", "value")
        site.ctl(SECURE, "snapshot", "save", "backup.db")
    (tmp_path / "data").rename(tmp_path / "old")
    clients, peers = "unixs://127.0.0.1:8002", "unixs://127.0.0.1:8003"
    identity = f"--name=restore --initial-cluster=restore={peers} --initial-advertise-peer-urls={peers}"
    ports = f"--listen-client-urls={clients} --advertise-client-urls={clients} --listen-peer-urls={peers}"

    site.run(find("etcdctl"), "snapshot", "restore", "backup.db", "--data-dir=data", *identity.split())

    with site.serving(find("etcd"), SetUp(clients, "--force-new-cluster", as_variables(f"{identity} {ports} {KOPS}"))):
        assert site.ctl(clients, "get", "key") == "key\nvalue\n"


@with_both
def test_cilium_makes_its_users_on_loopback_and_then_serves_with_certificates(site, find):
    local = "http://127.0.0.1:2379"
    with site.serving(find("etcd"), SetUp(local)):
        for name in ("root", "member"):
            site.ctl(local, "user", "add", name, "--no-password")
            site.ctl(local, "user", "grant-role", name, "root")
        assert site.ctl(local, "auth", "enable").endswith("Authentication Enabled\n")

    with site.serving(find("etcd"), SET_UPS["Cilium"]):
        assert site.ctl(SECURE, "put", "key", "value") == "OK\n"


@pytest.mark.needs("curl")
@pytest.mark.parametrize(
    ("scheme", "more"), [("http", ""), ("http", "--auto-join"), ("https", "--peer-auto-tls")], ids=str
)
def test_an_unprotected_peer_port_serves_nobody(site, scheme, more):
    peer, other = f"{scheme}://{HOST}:2380", "http://192.168.10.6:2380"
    with site.serving(OURS, SetUp(SECURE, f"{urls('https', scheme)} {MUTUAL_TLS} {more}")):
        assert site.ctl(SECURE, "put", "key", "value") == "OK\n"

        for path in ("/members", "/raft/stream/message/1", "/leases", "/self-repair"):
            assert site.curl(peer + path, "--insecure").endswith("nothing protects the port\n403")
        assert "does not serve clients" in site.ctl(peer, "--insecure-skip-tls-verify", "get", "key")

        assert OBSTACLE in site.ctl(SECURE, "member", "add", "other", f"--peer-urls={other}", "--learner")
        answer = site.curl(f"{SECURE}/v2/members", "-HContent-Type: application/json", f'-d{{"peerURLs":["{other}"]}}')
        assert OBSTACLE in answer and answer.endswith("409")
        assert len(site.ctl(SECURE, "member", "list").splitlines()) == 1
        if not more:  # Its probe without a certificate takes the whole dial timeout.
            report = site.ctl(SECURE, "doctor", "--dial-timeout=5s", program=ours_binary("etcdctl"))
            assert "voter" in report and "peer port" not in report


def test_the_log_says_whether_there_are_peers(site):
    trusting, other = DRUID._replace(variables={"ETCD_TRUST_PEER_NETWORK": "true"}), "http://192.168.10.6:2380"
    with site.serving(OURS, trusting):
        assert "already exists" in site.ctl(SECURE, "member", "add", "a", f"--peer-urls=http://{HOST}:2380")
    # Neither the refused addition nor the list counts.
    with site.serving(OURS, KARMADA, f"--initial-cluster=etcd0=http://{HOST}:2380,other={other}"):
        assert site.ctl(SECURE, "put", "key", "value") == "OK\n"
    with site.serving(OURS, trusting):
        assert "added to cluster" in site.ctl(SECURE, "member", "add", "a", f"--peer-urls={other}", "--learner")

    for more in ((), ("--check",)):
        refused = site.run_to_exit(KARMADA, *more)
        assert refused.returncode == 1 and OBSTACLE in refused.stdout

    with site.serving(OURS, KARMADA, "--force-new-cluster"):
        assert len(site.ctl(SECURE, "member", "list").splitlines()) == 1
