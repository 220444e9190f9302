from pathlib import Path

from tests.support.event_loop import run
from tests.unit.api.v2.asking import open_v2
from tests.unit.api.v2.users import enable


def test_it_is_where_members_of_etcd_keep_it(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_v2(tmp_path, bcrypt_cost=4) as v2:
            store = v2.server.recovered.v2store
            await enable(v2)

            assert store.list_children("/2") == ["/2/enabled", "/2/roles", "/2/users"]
            assert store.find_value("/2/enabled") == "true"
            assert store.find_value("/2/roles/guest") == '{"role":"guest","permissions":{"kv":{"read":[],"write":[]}}}'
            root = store.find_value("/2/users/root")
            assert root is not None
            assert root.startswith('{"user":"root","password":"$2a$04$') and root.endswith('","roles":["root"]}')

    run(scenario())
