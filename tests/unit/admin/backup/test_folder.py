"""The folder of backups: names, the lock, what is removed."""

import os
from contextlib import closing
from pathlib import Path

import pytest

from etcdkit.admin import AdminError
from etcdkit.admin.access import DEFAULT_LOG
from etcdkit.admin.archive.folder import append_digest
from etcdkit.admin.archive.lineage import ENDED, SAME
from etcdkit.admin.archive.overview import list_gaps
from etcdkit.admin.backup.folder import BackupFolder
from etcdkit.admin.backup.retention import Retention
from etcdkit.storage.bolt.v2_trailer import encode_trailer


def test_an_archive_gets_its_name_when_it_is_complete(tmp_path: Path) -> None:
    folder = BackupFolder(tmp_path / "a/b")
    assert (tmp_path / "a/b").stat().st_mode & 0o077 == 0
    for revision in (5, 6, 7):
        folder.part("full").touch()
        assert len(folder.archives()) == revision - 5
        folder.publish(folder.part("full"), None, revision)
    # Within one millisecond, too, names differ.
    assert [archive.revision for archive in folder.archives()] == [5, 6, 7]

    before = folder.archives()
    folder.remove_outdated(Retention(2, 3600), DEFAULT_LOG)
    removed = [archive for archive in before if not archive.path.exists()]

    assert [archive.revision for archive in removed] == [5]
    assert [archive.revision for archive in folder.archives()] == [6, 7]
    folder.close()


def test_one_process_writes_and_the_next_one_cleans_up(tmp_path: Path) -> None:
    folder = BackupFolder(tmp_path)
    folder.part("full").touch()
    with pytest.raises(AdminError, match="another backup"):
        BackupFolder(tmp_path)
    assert folder.part("full").exists()

    folder.close()
    BackupFolder(tmp_path).close()

    assert not folder.part("full").exists()


def publish(folder, revision):
    folder.part("full").touch()
    return folder.publish(folder.part("full"), None, revision)


def test_an_archive_is_not_missing_before_it_has_its_name(tmp_path, monkeypatch):
    """A restore may read the folder at that moment, and a kill leaves it so."""
    gaps, rename = [], os.rename

    def look_and_rename(*paths):
        gaps.append(list(list_gaps(folder.histories())))
        rename(*paths)

    with closing(BackupFolder(tmp_path)) as folder:
        publish(folder, 5)
        monkeypatch.setattr(os, "rename", look_and_rename)
        publish(folder, 6)

    assert gaps == [[]]


def test_the_loss_of_the_newest_archive_is_noticed_until_it_is_back(tmp_path):
    with closing(BackupFolder(tmp_path)) as folder:
        publish(folder, 5)
        newest = publish(folder, 6).path

        newest.unlink()
        [gap] = list_gaps(folder.histories())
        newest.touch()

        assert gap.startswith(f"{newest.name} is missing")
        assert not list(list_gaps(folder.histories()))


TRAILERS = {"keys": encode_trailer(b"{}"), "withheld": encode_trailer(b"", is_withheld=True), "none": b""}


def publish_all(folder, story):
    """Each word is a full archive, whose revision is its position, from 1. A history ends at `|` or `?`."""
    for revision, word in enumerate(story.split(), 1):
        folder.part("full").write_bytes(bytes(4096) + TRAILERS[word.lstrip("|?")])
        append_digest(folder.part("full"))
        verdict = {"|": ENDED, "?": ENDED._replace(is_doubtful=True)}.get(word[0], SAME)
        folder.publish(folder.part("full"), None, revision, verdict=verdict)


def remove_all_but_one(folder):
    folder.remove_outdated(Retention(1, -3600), DEFAULT_LOG)  # All are old, also those named ahead of the clock.
    return [archive.revision for archive in folder.archives()]


@pytest.mark.parametrize(
    ("story", "kept"),
    [
        # It acts.
        ("keys keys withheld withheld", [2, 4]),
        ("keys none none", [1, 3]),
        ("keys withheld |keys keys", [1, 2, 4]),
        ("none ?keys ?none ?none", [1, 2, 4]),
        # It stays quiet.
        ("none none none", [3]),
        ("keys keys keys", [3]),
        ("withheld withheld withheld", [3]),
        ("keys ?keys ?keys ?keys", [1, 4]),
        # It lets go.
        ("keys withheld keys", [3]),
        ("keys none keys", [3]),
    ],
)
def test_the_last_archive_with_v2_keys_stays(tmp_path, story, kept):
    with closing(BackupFolder(tmp_path)) as folder:
        publish_all(folder, story)
    with closing(BackupFolder(tmp_path)) as folder:
        assert remove_all_but_one(folder) == kept


def test_an_unreadable_archive_stays_until_a_later_one_has_v2_keys(tmp_path, caplog):
    with closing(BackupFolder(tmp_path)) as folder:
        publish_all(folder, "none keys keys none none")
        unreadable = folder.archives()[2].path
        unreadable.unlink()
        unreadable.symlink_to(unreadable)  # Root could read a file without permissions.

        assert remove_all_but_one(folder) == [2, 3, 5]
        assert f"{unreadable} is kept" in caplog.text

        publish_all(folder, "keys")
        assert len(remove_all_but_one(folder)) == 1
