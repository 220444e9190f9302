"""With a fitting election timeout, members with TLS work at a round trip of 1.5 s. A request takes several of them."""

import asyncio
import json
import shutil
from urllib.request import Request, urlopen

import pytest

from etcdkit.base.errors import EtcdError
from tests.compare.cluster import LateLinks, running_links
from tests.support.faults.links import STRANGER
from tests.support.faults.repairs import INSTALLED, break_store, put_keys, start_cluster
from tests.support.patience import PATIENCE_SECONDS, wait_until

pytestmark = pytest.mark.slow(order=4)

FLAGS = ["--heartbeat-interval=750", "--election-timeout=7500"]


class DistantLinks(LateLinks):
    async def _identify(self, reader, writer):
        await asyncio.sleep(self.round_trip_ms / 1000)  # TCP's handshake
        return b"", STRANGER


def check_serves(cluster, member):
    def use_lease():
        with cluster.client(member) as client:
            lease = client.lease.grant(600).ID
            client.kv.put(b"leased", b"%d" % lease, lease=lease)
            assert client.lease.keep_alive_once(lease).TTL > 0
            assert client.kv.get(b"leased").kvs[0].value == b"%d" % lease
        return True

    wait_until(use_lease, ignoring=EtcdError)


def shows_all_in_dashboard(cluster, member):
    request = Request(f"{member.client_url}/dashboard/api/overview", b"{}", {"X-Etcd-Dashboard": "1"})
    with urlopen(request, timeout=PATIENCE_SECONDS, context=cluster.tls.context()) as response:
        return [each["error"] for each in json.load(response)["members"]] == ["", "", ""]


def repair_and_rejoin(folder, links, ports, own_flags):
    own_flags = [[flag.replace("http:", "https:")] for [flag] in own_flags]
    with start_cluster(folder, flags=FLAGS, ports=ports, own_flags=own_flags, tls=True) as cluster:
        leader = cluster.leader()
        member = next(each for each in cluster.members if each is not leader)
        put_keys(cluster, member, "key")
        break_store(member)
        links.round_trip_ms = 1500

        member.start()
        assert member.count(INSTALLED) == 1
        check_serves(cluster, member)
        wait_until(lambda: shows_all_in_dashboard(cluster, member))

        member.kill()
        shutil.rmtree(member.data_dir)
        member.restart(
            flags=[*member.flags, "--auto-join", f"--auto-join-trusted-ca-file={cluster.tls.authority.cert}"]
        )
        check_serves(cluster, member)
        for each in cluster.members:
            each.kill()  # a leader would wait for its successor


def test_a_distant_member_repairs_its_store_and_joins_again(tmp_path):
    async def run():
        async with running_links(3, DistantLinks) as (links, ports, own_flags):
            await asyncio.to_thread(repair_and_rejoin, tmp_path, links, ports, own_flags)

    asyncio.run(run())
