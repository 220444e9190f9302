"""Follows "Off-site backups" of docs/operate/backup.md with rclone and MinIO, which reach only loopback."""

import os

from tests.deploy.host import provide, run_isolated
from tests.support.manual.page_blocks import shell_blocks
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS

DEFINE_REMOTES, SAVE, RESTORE = shell_blocks("docs/operate/backup.md", "Off-site backups")
VARIABLES = {
    "S3_URL": "http://127.0.0.1:9000",
    "S3_KEY": "dummy",
    "S3_SECRET": "dummy-secret",
    "PASSPHRASE": "dummy passphrase",
    "RCLONE_S3_ENV_AUTH": "false",
    "AWS_EC2_METADATA_DISABLED": "true",
    "MINIO_UPDATE": "off",
    "MINIO_CALLHOME_ENABLE": "off",
    "MINIO_BROWSER": "off",
    "ETCDCTL_DIAL_TIMEOUT": "60s",
    "ETCDCTL_COMMAND_TIMEOUT": "60s",
}
# A machine with an empty /var/lib, which also has rclone's configuration. Only the bucket outlives it.
NEW_MACHINE = f"""
mount -t tmpfs none /var/lib
export HOME=/var/lib
MINIO_ROOT_USER=$S3_KEY MINIO_ROOT_PASSWORD=$S3_SECRET minio server --quiet --address 127.0.0.1:9000 bucket >&2 &
until curl --silent --fail $S3_URL/minio/health/cluster; do sleep 0.5; done
{DEFINE_REMOTES}
start_member() {{
  etcd --data-dir $1 --log-level error &
  until etcdctl endpoint health; do sleep 0.5; done
}}
"""
# The first upload of the second archive is refused, and must be retried with the third, which has no changes.
BACK_UP = f"""
save() {{
{SAVE}
}}
start_member /var/lib/etcd
etcdctl put precious first
save
etcdctl put precious second
RCLONE_S3_SECRET_ACCESS_KEY=wrong-secret save || echo $? >refused
date -u +%FT%T.%3NZ >time
save
etcdctl del precious
save
rclone copy store:etcd-backup raw
"""
RECOVER = f"""
TIME=$(cat time)
{RESTORE}
start_member /var/lib/etcd.restored
etcdctl get precious >restored
"""


def test_a_point_in_time_is_restored_from_the_bucket_alone(tmp_path):
    path = f"{ours_binary('etcd').parent}:{provide('storage')}/bin:{os.environ['PATH']}"
    for script in (BACK_UP, RECOVER):
        run_isolated(NEW_MACHINE + script, cwd=tmp_path, env=VARIABLES | {"PATH": path}, timeout=PATIENCE_SECONDS)

    assert (tmp_path / "refused").read_text() == "1\n"
    assert (tmp_path / "restored").read_text() == "precious\nsecond\n"
    assert [b"precious" in file.read_bytes() for file in (tmp_path / "raw").iterdir()] == [False] * 4
    assert any(b"precious" in file.read_bytes() for file in (tmp_path / "downloaded").iterdir())
