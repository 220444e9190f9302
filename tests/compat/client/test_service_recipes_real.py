"""`election.run` and `settings` on our member and upstream's, under a namespace, for a user with a narrow role."""

from dataclasses import dataclass

import pytest

from etcdkit import Client
from tests.support.harness import start_etcd
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS
from tests.support.reference import reference_binary


@dataclass
class Config:
    port: int


@pytest.mark.parametrize("find_binary", [ours_binary, reference_binary])
def test_the_role_needs_only_the_prefix_of_each_recipe(tmp_path, monkeypatch, find_binary):
    monkeypatch.setattr("etcdkit.client.sync.hold.LAST_LOOK_SECONDS", PATIENCE_SECONDS)
    with start_etcd(tmp_path, binary=find_binary("etcd")) as member:
        settings = {"namespace": "shop/", "password": "secret", "timeout": PATIENCE_SECONDS}
        with Client(member.endpoint, timeout=PATIENCE_SECONDS) as anonymous:
            for name in ("root", "app"):
                anonymous.auth.add_user(name, "secret")
                anonymous.auth.add_role(name)
                anonymous.auth.grant_role(name, name)
            anonymous.auth.grant("app", "READ", prefix="shop/config/")
            anonymous.auth.grant("app", "READWRITE", prefix="shop/leader/")
            anonymous.auth.enable()
        with Client(member.endpoint, user="root", **settings) as root:
            app = Client(member.endpoint, user="app", **settings)
            root.put("config/port", "1")
            terms = []

            def work(leadership):
                terms.append(leadership.revision)
                if len(terms) == 1:
                    root.delete_prefix("leader/")
                return len(terms)

            with app, app.settings(Config, "config/") as config:
                config.wait(root.put("config/port", "2"), PATIENCE_SECONDS)
                assert config.current == Config(2)
                assert app.election("leader").run("a", work) == 2
