"""--auto-join at its edges: flags, files, and answers that are not those of a member."""

import asyncio
import shutil

import pytest

from etcdkit.base.invariant import StorageError
from etcdkit.embed.auto_join.survey import NoReply, survey_peer
from etcdkit.embed.settings.config import Config
from etcdkit.embed.settings.errors import ConfigError
from etcdkit.embed.settings.validate import check_config
from etcdkit.embed.start.tickets import FILE_NAME, TicketFile, Tickets, give_up_ticket
from etcdkit.pb import etcdserver_pb2
from etcdkit.storage.wal import Wal
from etcdkit.transport.http1.fetch import HttpAnswer
from tests.support.harness import free_port, start_etcd
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS
from tests.support.patient_client import patient_client

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(
    ("settings", "text"),
    [
        ({"auto_join": True, "initial_cluster": "", "discovery_srv": "example.com"}, "needs --initial-cluster"),
        ({"auto_join": True, "proxy": "on"}, "needs --initial-cluster"),
        ({"auto_join_user": "root"}, "--auto-join-password-file must be set"),
        ({"auto_join_user": "root:secret", "auto_join_password_file": "file"}, "only a name"),
        ({"auto_join_key_file": "key"}, "--auto-join-key-file must be set"),
        ({"slow_disk_handover_seconds": -1.0}, "must not be negative"),
    ],
)
def test_contradicting_flags_are_refused(settings, text):
    with pytest.raises(ConfigError, match=text):
        check_config(Config(**settings))


def test_a_member_with_data_gives_up_only_its_own_ticket(tmp_path):
    file = TicketFile(tmp_path / "data" / "member")
    file.save(Tickets("a", ("a", "b"), "3.6.0", 2**64 - 1, "other"))

    give_up_ticket(file)

    assert file.load() == Tickets("", ("a", "b"), "3.6.0", 2**64 - 1, "other")


def test_the_tickets_of_an_earlier_release_are_read(tmp_path):
    (tmp_path / FILE_NAME).write_text('{"ticket": "a", "founders": ["a", "b"], "version": ""}')

    assert TicketFile(tmp_path).load() == Tickets("a", ("a", "b"))


@pytest.mark.parametrize("content", [b"", b"\0\0", b"[]", b'{"ticket":"a"}', b"\xff"])
def test_a_damaged_ticket_counts_as_none(tmp_path, content):
    (tmp_path / FILE_NAME).write_bytes(content)

    assert TicketFile(tmp_path).load() == Tickets()
    with pytest.raises(StorageError, match="second cluster"):
        TicketFile(tmp_path).load_intact()


@pytest.mark.parametrize(
    ("status", "body"), [(404, b""), (503, b""), (200, b"<html>"), (200, b"{}"), (200, b"[]"), (200, b'{"ticket":1}')]
)
def test_only_a_whole_answer_means_no_data(status, body):
    async def ask(url, *, timeout_seconds):
        return HttpAnswer(status, {}, body)

    assert isinstance(asyncio.run(survey_peer("http://127.0.0.1:1", ask)), NoReply)


def test_a_founding_that_was_cut_off_before_its_first_entries_keeps_its_id(tmp_path):
    port = free_port()

    def run():
        member = start_etcd(tmp_path, binary=ours_binary("etcd"), peer_port=port, flags=["--auto-join"])
        try:
            with patient_client([member.client_url]) as client:
                return member.data_dir / "member", client.kv.put(b"k", b"v").header
        finally:
            member.kill()

    folder, first = run()
    for name in ("wal", "snap"):
        shutil.rmtree(folder / name)
    ids = etcdserver_pb2.Metadata(NodeID=first.member_id, ClusterID=first.cluster_id)
    Wal.create(str(folder / "wal"), ids.SerializeToString()).close()

    _, second = run()

    assert (second.cluster_id, second.revision) == (first.cluster_id, 2)


def test_a_store_without_its_log_is_not_taken_for_an_empty_disk(tmp_path):
    def start(*flags, wait):
        return start_etcd(tmp_path, binary=ours_binary("etcd"), flags=["--auto-join", *flags], wait=wait)

    first = start(f"--wal-dir={tmp_path / 'wal'}", wait=True)
    first.stop()
    files = sorted(first.data_dir.rglob("*"))

    second = start(wait=False)
    try:
        assert second.process.wait(PATIENCE_SECONDS) == 1
    finally:
        second.kill()

    assert "has no log. Check --wal-dir" in (tmp_path / "default.log").read_text()
    assert sorted(first.data_dir.rglob("*")) == files


@pytest.mark.parametrize("flags", [[], ["--auto-join"]])
def test_the_list_may_have_a_name_for_the_advertised_address(tmp_path, flags):
    port = free_port()
    listed = f"http://127.1:{port}"  # it takes the resolver to see that this is 127.0.0.1

    member = start_etcd(
        tmp_path, binary=ours_binary("etcd"), peer_port=port, initial_cluster=f"default={listed}", flags=flags
    )
    try:
        with patient_client([member.client_url]) as client:
            assert [list(each.peerURLs) for each in client.cluster.member_list().members] == [[listed]]
    finally:
        member.kill()


@pytest.mark.parametrize("flags", [[], ["--auto-join"]])
def test_a_name_for_another_address_is_refused(tmp_path, flags):
    port = free_port()
    cluster = f"default=http://127.2:{port}"

    member = start_etcd(
        tmp_path, binary=ours_binary("etcd"), peer_port=port, initial_cluster=cluster, flags=flags, wait=False
    )
    try:
        assert member.process.wait(PATIENCE_SECONDS) == 1
    finally:
        member.kill()

    assert f"--initial-cluster has {cluster} but missing from" in (tmp_path / "default.log").read_text()
