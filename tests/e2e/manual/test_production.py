"""The commands of docs/deploy/production.md, typed on four machines, and what that page promises of the result."""

import re
import shutil

import pytest

from tests.e2e.doctor.reports import only
from tests.e2e.manual.machines import BACK_UP, CONNECT, MEMBERS, SECRETS, START, copy_secrets, follow, open_machines
from tests.support.manual.page_blocks import shell_blocks
from tests.support.patience import wait_until
from tests.support.reference import REPOSITORY

pytestmark = [pytest.mark.slow(order=4), pytest.mark.needs("namespaces", "ip", "curl", "openssl")]

AS_APP = "etcdctl --user app:$(cat app-password)"
CURL = "curl --silent --show-error --cacert ca.crt"


def check_closed(own):
    assert "permission denied" in own.attempt(f"{AS_APP} put /other value")[1]
    assert "user name is empty" in own.type(f"""{CURL} https://10.0.0.1:2379/v3/kv/range -d '{{"key": "YQ=="}}'""")
    assert "404" in own.type(f"{CURL} https://10.0.0.1:2379/v2/members")
    ask_peer_port = f"{CURL} --fail https://10.0.0.1:2380/members"
    assert own.attempt(ask_peer_port)[0] != 0

    # Both certificates are of the CA, and have this machine's address.
    own.type(
        'certify peer IP:10.0.2.1; (eval "$(declare -f certify | sed s/etcd-member/app/)"; certify app IP:10.0.2.1)'
    )
    assert own.attempt(f"{ask_peer_port} --cert peer/member.crt --key peer/member.key")[0] == 0
    assert own.attempt(f"{ask_peer_port} --cert app/member.crt --key app/member.key")[0] != 0


def check_metrics(own):
    [targets] = re.findall(r"- targets: \[(.*)\]", (REPOSITORY / "docs/operate/monitoring.md").read_text())
    for target in targets.split(", "):
        assert "\netcd_server_has_leader " in own.type(f"{CURL} http://{target}/metrics")


def renew_certificate(machines):
    own = machines["your machine"]
    own.type("certify m1 IP:10.0.0.1")
    copy_secrets(machines, "m1")
    machines["m1"].type(SECRETS.text)
    served = own.type("openssl s_client -connect 10.0.0.1:2379 2> /dev/null | openssl x509")
    assert served == own.read("m1/member.crt")


def lose_disk(host):
    host.kill_member()
    host.type("rm -r /var/lib/etcd; systemctl start etcd")
    wait_until(lambda: "this member is a voter" in host.read("etcd.log"), lambda: host.read("etcd.log"))


def restore_backup(machines):
    [restore] = shell_blocks("docs/operate/recovery.md", "Restoring from a backup")
    [archive] = machines["m2"].folder.glob("var/lib/etcd-backup/*.db")
    for name in MEMBERS:
        shutil.copy(archive, machines[name].folder / "backup.db")
    for commands in ("systemctl stop etcd", restore, "systemctl start --no-block etcd"):
        follow(machines, (MEMBERS, commands))
    machines["your machine"].retry("etcdctl endpoint health")  # all three: two would already serve


def test_from_nothing_to_a_closed_cluster_with_backups(tmp_path):
    with open_machines(tmp_path, {}) as machines:
        own = machines["your machine"]
        follow(machines, START)
        doctor, _, add_user = CONNECT.text.partition("\n")
        # It tries each closed peer port until the dial timeout. The other checks depend on the machine's speed.
        own.retry(f"{doctor} --dial-timeout=2s {only('quorum', 'members', 'certificates', 'authentication')}")
        own.type(add_user)
        own.type("openssl verify -x509_strict -CAfile ca.crt m1/member.crt")
        own.type(f"{AS_APP} put /app/greeting saved")
        check_closed(own)
        check_metrics(own)

        follow(machines, BACK_UP)
        assert machines["m2"].type("etcdutl snapshot ls /var/lib/etcd-backup/*.db") == "/app/greeting\n"
        assert machines["m2"].type("stat --format=%a /etc/etcd/{backup.conf,root-password}") == "600\n640\n"

        own.type(f"{AS_APP} put /app/greeting later")
        restore_backup(machines)
        assert own.retry(f"{AS_APP} get /app/greeting").endswith("saved\n")
        assert "permission denied" in own.attempt(f"{AS_APP} get /other")[1]

        renew_certificate(machines)
        lose_disk(machines["m3"])
        assert own.retry(f"{AS_APP} --endpoints https://10.0.0.3:2379 get /app/greeting").endswith("saved\n")
