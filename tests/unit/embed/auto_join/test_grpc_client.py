"""Where auto-join sends its password."""

import pytest

from etcdkit.base.errors import EtcdError
from etcdkit.base.log import silent_logger
from etcdkit.embed.auto_join.grpc_client import GrpcClusterClient
from etcdkit.embed.settings.config import Config
from etcdkit.transport.tls import TlsSettings
from tests.support.event_loop import run
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.ours import ours_binary

pytestmark = pytest.mark.medium

WITH_TLS = (
    {"auto_join_trusted_ca_file": "ca"},
    {"auto_join_cert_file": "cert"},
    {"trusted_ca_file": "ca"},
    {"advertise_client_urls": ("https://127.0.0.1:1",)},
)


def test_only_a_member_without_tls_settings_logs_in_at_an_http_url(tmp_path):
    (tmp_path / "password").write_text("secret")
    with start_etcd_cluster(tmp_path, 1, binaries=[ours_binary("etcd")]) as cluster:

        def count_members(settings):
            config = Config(auto_join_user="root", auto_join_password_file=str(tmp_path / "password"), **settings)
            client = GrpcClusterClient(config, TlsSettings(trusted_ca_file=config.trusted_ca_file), silent_logger())
            return len(run(client.list_members(cluster.members[0].client_url)).members)

        assert count_members(WITH_TLS[0]) == 1
        cluster.enable_authentication("secret")

        assert count_members({}) == 1
        for settings in WITH_TLS:
            with pytest.raises(EtcdError, match="sends no password to an http URL"):
                count_members(settings)
