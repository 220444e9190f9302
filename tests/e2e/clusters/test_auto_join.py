"""--auto-join and the leader's place with real processes, under writes. Each command line stays as it is."""

import shutil
import signal
import ssl
import threading
from contextlib import contextmanager
from functools import partial

import pytest

from etcdkit.base.errors import EtcdError
from etcdkit.client.rpc import method
from etcdkit.client.rpc.client import RpcClient
from etcdkit.pb import rpc_pb2
from tests.support.certificates import Authority
from tests.support.faults.slow_disk import slow_disk
from tests.support.harness import free_port, start_etcd
from tests.support.machine import go_etcd
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until

pytestmark = pytest.mark.slow(order=2)

PASSWORD = "not in any log"
AUTO_JOIN = "--auto-join"

retry = partial(wait_until, ignoring=EtcdError, pause_seconds=0.2)


class Machine:
    def __init__(self, site, name):
        self.site, self.name = site, name
        self.client_url, self.peer_url = (f"{site.scheme}://127.0.0.1:{free_port()}" for _ in range(2))
        self.binary, self.flags, self.environment = ours_binary("etcd"), [AUTO_JOIN], None
        self.data_dir = site.folder / f"{name}.etcd"
        self.running = None
        self.log_offset = 0  # where the log of the newest start begins

    def start(self):
        self.log_offset = len(self.log) if self.running else 0
        urls = [f"--{flag}-client-urls={self.client_url}" for flag in ("listen", "advertise")]
        urls += [f"--{flag}-peer-urls={self.peer_url}" for flag in ("listen", "initial-advertise")]
        self.running = start_etcd(
            self.site.folder,
            name=self.name,
            initial_cluster=",".join(f"{each.name}={each.peer_url}" for each in self.site.machines[: self.site.listed]),
            flags=[*urls, *self.flags],
            binary=self.binary,
            environment=self.environment,
            wait=False,
        )

    def wipe(self):
        self.running.kill()
        shutil.rmtree(self.data_dir)

    @property
    def log(self):
        return (self.site.folder / f"{self.name}.log").read_text()

    def restart_if_outdated(self):
        """Act as its supervisor if newer upstream members have raised the cluster's version while it joined."""
        has_exited = self.running and self.running.process.poll() is not None
        if has_exited and "lower than determined cluster version" in self.log[self.log_offset :]:
            self.start()

    def wait_for_log(self, text):
        """Wait until the process that runs now has logged `text`."""
        retry(lambda: text in self.log[self.log_offset :] or self.running.process.poll() is not None)
        assert text in self.log[self.log_offset :], self.log[-3000:]


class Site:
    """Five machines. The first `listed` ones are those of --initial-cluster."""

    def __init__(self, folder, scheme="http", listed=3):
        self.folder, self.scheme, self.listed = folder, scheme, listed
        self.machines = [Machine(self, f"m{number}") for number in range(1, 6)]
        self.client_options = {}

    def __enter__(self):
        return self

    def __exit__(self, *exc_info):
        for machine in self.machines:
            if machine.running is not None:
                machine.running.kill()

    def client(self, *machines):
        return RpcClient([each.client_url for each in machines or self.machines[:3]], **self.client_options)

    def found(self):
        for machine in self.machines[:3]:
            machine.start()
        return self.wait_for_voters(3)

    def wait_for_voters(self, count, *, without=0):
        """Return the ids by name, once there are so many started voters, and no other members."""

        members = []

        def find():
            for machine in self.machines:
                machine.restart_if_outdated()
            with self.client() as client:
                members[:] = client.cluster.member_list().members
            voters = {each.name: each.ID for each in members if each.clientURLs and not each.isLearner}
            return len(members) == len(voters) == count and without not in voters.values() and voters

        return retry(find, lambda: f"{count} voters, not {members}")

    def replace_disk(self, machine):
        old = self.wait_for_voters(3)[machine.name]
        machine.wipe()
        machine.start()
        self.wait_for_voters(3, without=old)
        # Until it knows of its promotion, the cluster cannot spare the leader.
        machine.wait_for_log("is a voter")

    def status(self, machine):
        with self.client(machine) as client:
            return client.maintenance.status()

    def leads(self, machine):
        status = self.status(machine)
        return status.leader == status.header.member_id

    def see_handover(self, machine, member_id):
        """Give a member the lead, and wait until it has handed over by itself."""
        before = machine.log.count("leadership transfer finished")

        def has_handed_over():
            leaders = [each for each in self.machines[:3] if self.leads(each)]
            if machine.log.count("leadership transfer finished") > before:
                return True
            if leaders and machine not in leaders:
                with self.client(*leaders) as client:
                    client.maintenance.move_leader(member_id)
            return False

        retry(has_handed_over)

    @contextmanager
    def under_writes(self, count):
        """Write all the time. In the end, the first `count` machines must each have all that was acknowledged."""
        acknowledged, done = {}, threading.Event()

        def write():
            number = 0
            with self.client() as client:
                while not done.wait(0.05):
                    number += 1
                    try:
                        acknowledged[b"k%d" % number] = client.kv.put(b"k%d" % number, b"v").header.revision
                    except EtcdError:
                        continue

        writer = threading.Thread(target=write)
        writer.start()
        try:
            retry(lambda: len(acknowledged) >= 5)
            yield
            before = len(acknowledged)
            retry(lambda: len(acknowledged) > before)
        finally:
            done.set()
            writer.join()
        for machine in self.machines[:count]:
            with self.client(machine) as client:
                stored = {kv.key: kv.mod_revision for kv in retry(lambda: client.kv.get(b"k", prefix=True)).kvs}
            assert acknowledged.items() <= stored.items(), machine.name


def test_three_disks_are_wiped_in_turn_and_the_cluster_grows_to_five(tmp_path):
    with Site(tmp_path) as site:
        site.found()
        with site.under_writes(5):
            for machine in site.machines[:3]:
                site.replace_disk(machine)
            for machine in site.machines[3:]:
                machine.start()
            site.wait_for_voters(5)

        for step in ("bootstrapping the cluster", "removing the old id", "starting as a learner", "is a voter"):
            assert step in site.machines[0].log


def test_two_wiped_members_wait_for_the_third_and_join_once_it_is_forced(tmp_path):
    with Site(tmp_path) as site:
        site.found()
        first, second, third = site.machines[:3]
        with site.client(third) as client:
            retry(lambda: client.kv.put(b"kept", b"yes"))
        third.running.stop()
        for machine in (first, second):
            machine.wipe()
        for machine in (first, second):
            machine.start()
        for machine in (first, second):
            machine.wait_for_log("no answer from m3")
        third.start()
        first.wait_for_log("has no quorum")
        assert not (first.data_dir / "member/wal").exists() and not (second.data_dir / "member/wal").exists()

        third.running.kill()
        third.flags.append("--force-new-cluster")
        third.start()
        site.wait_for_voters(3)

        with site.client(first) as client:
            assert retry(lambda: client.kv.get(b"kept")).kvs[0].value == b"yes"


def test_the_only_listed_member_founds_nothing_while_another_calls_it(tmp_path):
    with Site(tmp_path, listed=1) as site:
        first, second = site.machines[:2]
        first.start()
        second.start()
        site.wait_for_voters(2)

        first.wipe()
        first.start()

        first.wait_for_log("a member with data calls m1")
        first.running.process.terminate()
        assert first.running.process.wait(PATIENCE_SECONDS) == -signal.SIGTERM
        assert not (first.data_dir / "member/wal").exists()


def test_a_second_cluster_stops_for_good_and_its_member_returns_as_the_error_says(tmp_path):
    with Site(tmp_path, listed=1) as site:
        first, *others = site.machines[:3]
        site.found()
        first.wait_for_log(f'"unlisted":"m2={others[0].peer_url},m3={others[1].peer_url}"')
        with site.client() as client:
            retry(lambda: client.kv.put(b"k", b"first"))
        for machine in others:
            machine.wait_for_log("is a voter")
        for machine in others:
            machine.running.kill()
        first.wipe()
        first.start()
        first.wait_for_log("serving client traffic")

        for machine in others:
            machine.start()
        assert first.running.process.wait(PATIENCE_SECONDS) == 1
        first.wait_for_log("has founded a second cluster")
        first.start()
        assert first.running.process.wait(PATIENCE_SECONDS) == 1
        first.wait_for_log("has founded a second cluster")
        assert "serving" not in first.log[first.log_offset :]

        first.wipe()
        site.listed = 3
        first.start()
        first.wait_for_log("is a voter")
        with site.client(first) as client:
            assert retry(lambda: client.kv.get(b"k")).kvs[0].value == b"first"
        assert "lacks members" not in first.log[first.log_offset :]


def test_a_volume_that_returns_too_late_fails_the_start_and_names_the_way_out(tmp_path):
    with Site(tmp_path) as site:
        late = site.machines[0]
        old = site.found()["m1"]
        late.running.kill()
        volume = late.data_dir.rename(tmp_path / "volume")
        late.start()
        site.wait_for_voters(3, without=old)
        late.wipe()
        volume.rename(late.data_dir)

        late.start()

        assert late.running.process.wait(PATIENCE_SECONDS) == 1
        late.wait_for_log(f"the data in {late.data_dir} is outdated")


@pytest.mark.parametrize("others_have_data", [False, True])
def test_a_volume_that_is_mounted_while_the_member_waits_is_left_as_it_is(tmp_path, others_have_data):
    with Site(tmp_path) as site:
        late, *others = site.machines[:3]
        ids = site.found()
        for machine in site.machines[:3]:
            machine.running.kill()
        missing = [late] if others_have_data else [late, *others]
        volumes = [machine.data_dir.rename(tmp_path / f"volume-{machine.name}") for machine in missing]
        late.start()
        late.wait_for_log("auto-join: waiting")

        late.data_dir.rename(tmp_path / "hidden")
        volumes[0].rename(late.data_dir)
        for machine in others:
            machine.start()

        assert late.running.process.wait(PATIENCE_SECONDS) == 1
        late.wait_for_log("has changed while the member waited")
        for machine, volume in zip(missing[1:], volumes[1:], strict=True):
            machine.wipe()
            volume.rename(machine.data_dir)
            machine.start()
        late.start()
        assert site.wait_for_voters(3) == ids


def test_one_name_that_agrees_does_not_lead_into_a_cluster_of_go(tmp_path):
    with Site(tmp_path, listed=1) as site:
        production, staging = site.machines[:2]
        production.binary, production.flags = go_etcd("3.7.5") / "etcd", ["--initial-cluster-token=production"]
        production.start()
        site.wait_for_voters(1)
        site.listed = 3

        staging.start()

        staging.wait_for_log("the cluster that answers lacks m3")
        assert list(site.wait_for_voters(1)) == ["m1"]


def test_a_member_without_auto_join_shows_its_token(tmp_path):
    with Site(tmp_path, listed=1) as site:
        production, staging = site.machines[:2]
        production.flags = ["--initial-cluster-token=production"]
        staging.flags.append("--initial-cluster-token=staging")

        production.start()
        staging.start()

        staging.wait_for_log("has another --initial-cluster-token")
        assert list(site.wait_for_voters(1)) == ["m1"]


@pytest.mark.full(cases=["3.5.37", "3.6.18"])
@pytest.mark.parametrize("version", ["3.5.37", "3.6.18", "3.7.5"])
def test_beside_two_go_members_with_tls_and_a_password(tmp_path, version):
    with Site(tmp_path, "https") as site:
        ours = site.machines[0]
        secure(site, tmp_path)
        for machine in site.machines[1:3]:
            machine.binary = go_etcd(version) / "etcd"
            machine.flags.remove(AUTO_JOIN)
        password_file = tmp_path / "password"
        ours.flags += ["--auto-join-user=root", f"--auto-join-password-file={password_file}", "--avoid-leadership"]
        password_file.write_text("wrong\n")
        ids = site.found()
        enable_auth(site)

        with site.under_writes(3):
            ours.wipe()
            ours.start()
            ours.wait_for_log("authentication failed")
            password_file.write_bytes(b"\xef\xbb\xbf" + PASSWORD.encode() + b"\r\n")
            # It crashes as a learner, most often before its log has an entry.
            retry((ours.data_dir / "member/wal").exists, pause_seconds=0.005)
            ours.running.kill()
            ours.start()
            ids = site.wait_for_voters(3, without=ids["m1"])
            site.see_handover(ours, ids["m1"])
        assert '"reason":"--avoid-leadership"' in ours.log and PASSWORD not in ours.log
        assert "dropping legacy v2 WAL request" not in site.machines[1].log


def test_the_user_may_be_the_name_in_a_certificate(tmp_path):
    with Site(tmp_path, "https") as site:
        root = secure(site, tmp_path).issue("root")
        for machine in site.machines:
            machine.flags += root.flags("auto-join-")
        site.found()
        enable_auth(site)

        with site.under_writes(3):
            site.replace_disk(site.machines[0])


def secure(site, folder):
    authority = Authority(folder, "ca")
    pair = authority.issue("member")
    for machine in site.machines:
        for side in ("", "peer-"):
            machine.flags += [*pair.flags(side), f"--{side}trusted-ca-file={authority.cert}"]
            machine.flags.append(f"--{side}client-cert-auth")
        machine.flags.append("--bcrypt-cost=4")
    context = site.client_options["ssl_context"] = ssl.create_default_context(cafile=authority.cert)
    context.load_cert_chain(pair.cert, pair.key)
    context.set_alpn_protocols(["h2"])
    return authority


def enable_auth(site):
    with site.client() as client:
        add = rpc_pb2.AuthUserAddRequest(name=b"root", password=PASSWORD.encode())
        # An election may fail a request, whether or not it took effect.
        retry(
            lambda: (
                client.call(method.USER_LIST, rpc_pb2.AuthUserListRequest()).users or client.call(method.USER_ADD, add)
            )
        )
        grant = rpc_pb2.AuthUserGrantRoleRequest(user=b"root", role=b"root")
        retry(lambda: client.call(method.USER_GRANT_ROLE, grant))
    site.client_options |= {"user": b"root", "password": PASSWORD.encode()}

    def enable():
        with site.client() as client:
            return client.call(method.AUTH_ENABLE, rpc_pb2.AuthEnableRequest())

    retry(enable)


@pytest.mark.needs("cc")
def test_a_leader_with_a_slow_disk_hands_over(tmp_path):
    with Site(tmp_path) as site:
        slow = site.machines[0]
        slow.environment = slow_disk(tmp_path, 150)
        slow.flags.append("--slow-disk-handover=30ms")
        ids = site.found()

        with site.under_writes(3):
            site.see_handover(slow, ids["m1"])

        assert '"reason":"slow disk"' in slow.log
