"""Follows docs/deploy/production.md under a real systemd. Each test boots a new guest."""

import os
import re
import shutil
import sys
from pathlib import Path

import pytest

from tests.deploy.guest import booted, make_disks
from tests.deploy.host import QUICK_BUILD, provide, run
from tests.support.manual.page_blocks import shell_blocks
from tests.support.reference import REPOSITORY

PAGE = "docs/deploy/production.md"
INSTALL_WHEEL, INSTALL = shell_blocks(PAGE, "2. Install")
LINK, INSTALL_UNIT = re.split(r"(?m)^(?=install -D)", INSTALL)
UPGRADE, ROLL_BACK = shell_blocks(PAGE, "Upgrade")
RESTORE = """etcdutl snapshot restore /var/lib/etcd-backup --revision 0 --data-dir /var/lib/etcd/restored
chown -R etcd: /var/lib/etcd/restored
systemctl stop etcd
mv -T --backup=numbered /var/lib/etcd/restored /var/lib/etcd/default.etcd
systemctl start etcd
"""
(CHANGE_MOUNT_POINT,) = shell_blocks("contrib/README.md", "From an older unit")
COPY_SETTINGS, REMOVE_PACKAGE = shell_blocks(PAGE, "From a package")
RELEASED_UNIT = Path(__file__).with_name("etcd-0.3.0.service")

# One certificate is the CA, the member and the user root. Each service has its own copy of the key.
CONFIGURE_TLS = """
cd /etc/etcd
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=root \
  -addext subjectAltName=IP:127.0.0.1 -out cert.pem -keyout member.key
chgrp etcd member.key; chmod 640 member.key
install -m 600 member.key backup.key
cat >etcd.conf <<END
ETCD_LISTEN_CLIENT_URLS=https://127.0.0.1:2379
ETCD_ADVERTISE_CLIENT_URLS=https://127.0.0.1:2379
ETCD_CERT_FILE=/etc/etcd/cert.pem
ETCD_KEY_FILE=/etc/etcd/member.key
ETCD_TRUSTED_CA_FILE=/etc/etcd/cert.pem
ETCD_CLIENT_CERT_AUTH=true
ETCD_AUDIT_LOG=/var/log/etcd/audit.log
END
cat >>backup.conf <<END
ETCDCTL_ENDPOINTS=https://127.0.0.1:2379
ETCDCTL_CACERT=/etc/etcd/cert.pem
ETCDCTL_CERT=/etc/etcd/cert.pem
ETCDCTL_KEY=/etc/etcd/backup.key
END
"""

# The host may have cgroup v1, so the tests' own limit is tried in the guest, too.
LIMIT_FILES = (
    "benchmarks/memory_limit.py",
    "benchmarks/children.py",
    "benchmarks/process.py",
)
EXCEED_LIMIT = """
/opt/etcdkit/bin/python - <<END
import subprocess
from benchmarks.memory_limit import memory_limit

with memory_limit(32 << 20) as limit:
    for size in ("8M", "64M"):
        allocate = ["dd", "if=/dev/zero", "of=/dev/null", f"bs={size}", "count=1", "status=none"]
        print(subprocess.call([*limit.launcher, *allocate]), limit.kills)
END
"""


@pytest.fixture(scope="module")
def disks(tmp_path_factory):
    folder = tmp_path_factory.mktemp("disks")
    tree = folder / "tree"
    run("cp", "-a", provide("guest"), tree)
    shutil.copytree(REPOSITORY / "contrib/systemd", tree / "srv", dirs_exist_ok=True)
    shutil.copy(RELEASED_UNIT, tree / "srv")
    run("cp", "--parents", *LIMIT_FILES, tree / "srv", cwd=REPOSITORY)
    wheel = {"DIST": str(tree / "srv"), "PYTHONS": sys.executable}
    run(REPOSITORY / "tools/build_wheels.sh", env=os.environ | QUICK_BUILD | wheel)
    next(tree.glob("srv/*-none-any.whl")).unlink()
    # Before the boot, because pip needs the network.
    variables = {"PATH": "/usr/local/bin:/usr/bin:/bin"}
    run("unshare", f"--root={tree}", "--wd=/srv", "sh", "-ec", INSTALL_WHEEL + LINK, env=variables)
    (tree / "etc/etcd").mkdir()
    (tree / "etc/etcd/backup.conf").write_text("ETCDCTL_DIAL_TIMEOUT=20s\nETCDCTL_COMMAND_TIMEOUT=20s\n")
    make_disks(tree, folder)
    shutil.rmtree(tree)
    return folder


@pytest.fixture
def guest(disks, tmp_path):
    with booted(disks, tmp_path / "console.log") as guest:
        yield guest


def guest_ctl(guest, arguments):
    return guest.run(f"set -a; . /etc/etcd/backup.conf; /opt/etcdkit/bin/etcdctl {arguments}")


def write_fstab(guest, device, mount_point, options="defaults"):
    guest.run(f"echo '{device} {mount_point} ext4 {options}' >/etc/fstab; systemctl daemon-reload")


def expect_refusal(guest, place):
    guest.run("systemctl start etcd", code=1)
    guest.wait_until(f"journalctl --output cat | grep 'refusing to start empty.* found {place}\\. '")
    guest.run("test ! -e /var/lib/etcd/default.etcd")


def for_one_member(*chapters):
    """Return the page's commands for its first member alone, on loopback."""
    text = "".join(block for chapter in chapters for block in shell_blocks(PAGE, chapter))
    return re.sub(r",(m\d=)?https://10\.0\.0\.[23]:\d+", "", text).replace("10.0.0.1", "127.0.0.1")


def test_the_units_can_read_the_secrets_of_the_page(guest):
    """e2e/manual/test_production.py has all three members, but no real users."""
    guest.run(for_one_member("1. Create the certificates and the password") + "cp m1/* .")
    guest.run(INSTALL_UNIT + "systemctl set-environment ETCDCTL_DIAL_TIMEOUT=20s ETCDCTL_COMMAND_TIMEOUT=20s")
    guest.run("NAME=m1 IP=127.0.0.1\n" + for_one_member("3. Configure", "4. Start", "6. Back up"))

    assert guest.run("stat --format=%U /var/lib/etcd-backup/*.db") == "etcd-backup"
    guest.run("setpriv --reuid=nobody --regid=nogroup --clear-groups cat /etc/etcd/root-password", code=1)


def test_install_crash_backup_restore_and_shutdown(guest):
    guest.run(INSTALL_UNIT + CONFIGURE_TLS)
    write_fstab(guest, "LABEL=missing", "/var/lib/etcd", "nofail,x-systemd.device-timeout=1")
    assert "dependency" in guest.run("systemctl start etcd", code=1)

    write_fstab(guest, "LABEL=etcd", "/var/lib/etcd")
    guest.run("systemctl enable --now etcd")
    assert guest.run("stat --format '%U %m' /var/lib/etcd/default.etcd/member") == "etcd /var/lib/etcd"
    guest_ctl(guest, "user add root --no-password")
    guest_ctl(guest, "auth enable")
    guest_ctl(guest, "put key saved")
    guest.run("test -s /var/log/etcd/audit.log")

    guest.run("systemctl kill --signal=KILL etcd")
    guest.wait_until("systemctl show --property=NRestarts etcd | grep =1 && systemctl is-active etcd")
    assert guest_ctl(guest, "get key") == "key\nsaved"

    # The random delay of up to five minutes would begin again after the change of the clock.
    guest.run("sed -i /^RandomizedDelaySec=/d /etc/systemd/system/etcd-backup.timer; systemctl daemon-reload")
    guest.run("systemctl enable --now etcd-backup.timer; chown etcd-backup /etc/etcd/backup.key; date --set '7 hours'")
    guest.wait_until("test -e /var/lib/etcd-backup/etcd_backup.prom")
    metrics = guest.run("setpriv --reuid=nobody cat /var/lib/etcd-backup/etcd_backup.prom")
    assert "etcd_backup_last_attempt_successful 1" in metrics

    guest.run("systemctl disable --now etcd-backup.timer; systemctl enable --now etcd-archive")
    guest.wait_until("test -s /var/lib/etcd-archive/times.journal")
    guest_ctl(guest, "put key later")
    guest.run("systemctl stop etcd; systemctl stop etcd-archive")
    assert guest.run("systemctl --failed --no-legend") == ""
    assert guest.run("/opt/etcdkit/bin/etcdutl snapshot get /var/lib/etcd-archive/*-2-3.db key").endswith("later")

    guest.run(RESTORE)
    assert guest_ctl(guest, "get key") == "key\nsaved"

    # In the old folder, the archiver would wait ten minutes before it saves the restored cluster.
    guest.run("rm -r /var/lib/etcd-archive; systemctl start etcd-archive")
    guest.wait_until("test -s /var/lib/etcd-archive/times.journal")
    guest.run("systemctl start --no-block etcd-backup")
    log = guest.power_off()
    assert log.index("Snapshot saved at /var/lib/etcd-archive") < log.index("Stopping etcd.service")
    assert "etcd.service: Deactivated successfully" in log
    assert "Failed with result" not in log


def test_memory_limits_on_cgroup_v2(guest):
    def read_budget_mib(unit, limits):
        guest.run(f"systemctl set-property {unit} {limits}; systemctl restart etcd")
        page = guest.run(r"exec 3<>/dev/tcp/127.0.0.1/2379; printf 'GET /metrics HTTP/1.0\r\n\r\n' >&3; cat <&3")
        return float(re.search(r"^etcdkit_memory_budget_bytes (.*)", page, re.MULTILINE)[1]) / 2**20

    assert guest.run("stat --file-system --format=%T /sys/fs/cgroup") == "cgroup2fs"
    assert guest.run(EXCEED_LIMIT).splitlines() == ["0 0", "-9 1"]
    assert guest.run("find /sys/fs/cgroup -name 'etcdkit-*'") == ""

    guest.run(INSTALL_UNIT)
    assert read_budget_mib("etcd", "MemoryMax=800M") == 200
    assert read_budget_mib("etcd", "MemoryHigh=600M") == 150
    assert read_budget_mib("system.slice", "MemoryMax=500M") == 125


def test_upgrade_and_rollback_by_the_link(guest):
    def running():
        maps = guest.run("cat /proc/$(systemctl show --property=MainPID --value etcd)/maps")
        return set(re.findall(r"/opt/etcdkit[^/]*", maps))

    # A copy stands in for an earlier release.
    new, old = guest.run("readlink /opt/etcdkit"), "/opt/etcdkit-old"
    guest.run(f"cp -al {new} {old}; sed -i '1s|{new}|{old}|' {old}/bin/etcd*; ln -sfn {old} /opt/etcdkit")
    guest.run(INSTALL_UNIT + "systemctl start etcd")
    guest_ctl(guest, "put key old")

    assert running() == {old}
    guest.run(f"new={new}\n{UPGRADE}\n{UPGRADE}")  # a repetition must keep the way back
    assert running() == {new}
    guest.run(ROLL_BACK)
    assert running() == {old}
    assert guest_ctl(guest, "get key") == "key\nold"


def test_upgrade_from_the_released_unit(guest):
    guest.run(f"cp {RELEASED_UNIT.name} /etc/systemd/system/etcd.service; systemctl enable --now etcd")
    guest_ctl(guest, "put key old")
    guest.run("systemctl stop etcd; test -L /var/lib/etcd")
    guest.run("mount LABEL=etcd /mnt; cp -aT /var/lib/private/etcd /mnt; umount /mnt")

    guest.run(INSTALL_UNIT + "systemctl start etcd")
    assert guest_ctl(guest, "get key") == "key\nold"

    # The same data on a disk, at the only mount point that worked with the released unit.
    guest.run("systemctl stop etcd; rm -r /var/lib/etcd; ln -s private/etcd /var/lib/etcd")
    write_fstab(guest, "LABEL=etcd", "/var/lib/private/etcd")
    expect_refusal(guest, "/var/lib/private/etcd")
    guest.run(CHANGE_MOUNT_POINT)
    assert guest_ctl(guest, "get key") == "key\nold"


def test_migration_from_the_package_of_debian(guest):
    guest.run("dpkg --install etcd-server_*.deb")
    guest_ctl(guest, "put key packaged")
    members = guest_ctl(guest, "member list")

    guest.run("systemctl stop etcd\n" + INSTALL_UNIT)
    expect_refusal(guest, "/var/lib/etcd/default/member")

    guest.run(COPY_SETTINGS + REMOVE_PACKAGE + INSTALL_UNIT + "systemctl enable --now etcd")
    assert "/opt/etcdkit/bin/etcd" in guest.run("systemctl show --property=ExecStart etcd")
    assert guest_ctl(guest, "get key") == "key\npackaged"
    assert guest_ctl(guest, "member list") == members
