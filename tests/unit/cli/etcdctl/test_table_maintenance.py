"""What is our own needs a flag; without one, the commands are those of etcd."""

from etcdkit.cli.common.flags import FlagSet
from etcdkit.cli.etcdctl.table_maintenance import BACKUP_FLAGS, DEFRAG, SNAPSHOT


def test_the_defaults_ask_for_nothing_of_our_own() -> None:
    defrag = FlagSet(DEFRAG.flags).parse([])
    save = FlagSet(BACKUP_FLAGS).parse([])
    assert not defrag.boolean("rolling") and not defrag.boolean("disarm")
    assert (save.seconds("every"), save.integer("keep")) == (0, 0)
    assert [command.name for command in SNAPSHOT.children] == ["save", "restore", "status"]
