"""The commands for archives stand beside those of etcdutl."""

from etcdkit.cli.etcdutl.table import ARCHIVE_COMMANDS, SNAPSHOT


def test_names_stay_apart_from_those_of_etcdutl() -> None:
    names = [command.name for command in SNAPSHOT.children]
    assert len(names) == len(set(names)) == 4 + len(ARCHIVE_COMMANDS)
    for typed, meant in (("re", "restore"), ("st", "status"), ("sa", "save")):
        found = SNAPSHOT.find_child(typed)
        assert found is not None and found.name == meant
