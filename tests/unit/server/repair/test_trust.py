"""Which level follows from which evidence, and how a state is divided into ranges."""

import pytest

from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.repair.database_state import Checksum
from etcdkit.server.repair.member_remains import read_member
from etcdkit.server.repair.trust import Copy, Evidence, Level, LogVerdict, level_of
from tests.support.server.short_log import failed_swap, write_member
from tests.support.storage.stored import change_in_place, open_migrated, open_without_checksums

LATE = [Checksum.PRESUMED_OWN, Checksum.OWN_OR_IMPORT, Checksum.MIGRATION, Checksum.NONE]
UNTRUSTED = [Checksum.MIGRATION, Checksum.NONE]


@pytest.mark.parametrize(
    ("checksums", "evidence", "level"),
    [
        (Checksum, {"is_lost": True, "log": LogVerdict.AGREES}, Level.LOST),
        (Checksum, {"log": LogVerdict.DISPROVES}, Level.CONTRADICTED),
        (LATE, {"log": LogVerdict.DIFFERS}, Level.CONTRADICTED),
        (LATE, {"log": LogVerdict.DIFFERS, "has_zeros": True}, Level.CONTRADICTED),
        ([Checksum.OWN], {"log": LogVerdict.DIFFERS}, Level.VERIFIED),
        (LATE, {"log": LogVerdict.DIFFERS, "copy": Copy.CONTRADICTED}, Level.INHERITED),
        ([Checksum.PRESUMED_OWN], {"log": LogVerdict.DIFFERS, "copy": Copy.SOUND}, Level.VERIFIED),
        (UNTRUSTED, {"log": LogVerdict.DIFFERS, "copy": Copy.SOUND}, Level.UNCHECKED),
        ([Checksum.OWN, Checksum.PRESUMED_OWN], {"has_zeros": True}, Level.VERIFIED),
        ([Checksum.OWN_OR_IMPORT], {"has_zeros": True}, Level.UNCHECKED),
        ([Checksum.OWN_OR_IMPORT], {"log": LogVerdict.AGREES}, Level.CONFIRMED),
        (UNTRUSTED, {"has_zeros": True}, Level.ZEROED),
        (UNTRUSTED, {"has_zeros": True, "log": LogVerdict.AGREES}, Level.CONFIRMED),
        (UNTRUSTED, {"has_zeros": True, "copy": Copy.SOUND}, Level.UNCHECKED),
        (UNTRUSTED, {}, Level.UNCHECKED),
    ],
)
def test_levels(checksums, evidence, level):
    assert {level_of(Evidence(checksum=each, **evidence)) for each in checksums} == {level}


def test_each_revision_is_in_one_range(tmp_path):
    write_member(tmp_path, failed_swap(20), open_store=open_without_checksums)
    open_migrated(tmp_path / "member").close()
    change_in_place(tmp_path / "member/snap/db", b"<5><", b"<5>!")
    newest = read_member(DataDir(tmp_path)).candidates[0]
    assert newest.trust.list_ranges(newest.state.key_gaps) == [
        (range(2, 6), Level.UNCHECKED),
        (range(6, 7), Level.LOST),
        (range(7, 21), Level.UNCHECKED),
        (range(21, 101), Level.CONFIRMED),
    ]
    assert newest.trust.unchecked_until == 20
