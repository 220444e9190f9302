"""etcdctl make-mirror: its flags. tests/compat compares what it copies with the real one's copy."""

import subprocess

import pytest

from etcdkit.cli.common.exits import Exit
from etcdkit.cli.common.flags import FlagSet
from etcdkit.cli.etcdctl.command.make_mirror import choose_prefix
from etcdkit.cli.etcdctl.table_clusters import MAKE_MIRROR
from tests.support.harness import clean_environment
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS

FLAGS = FlagSet(MAKE_MIRROR.flags)


@pytest.mark.parametrize(
    ("words", "prefix"),
    [
        ([], b""),
        (["--prefix=a/"], b"a/"),
        (["--prefix=a/", "--dest-prefix=b/"], b"b/"),
        (["--prefix=a/", "--no-dest-prefix"], b""),
    ],
)
def test_keys_keep_their_prefix_unless_flags_say_otherwise(words: list[str], prefix: bytes) -> None:
    assert choose_prefix(FLAGS.parse(words)) == prefix


def test_a_new_prefix_and_none_exclude_each_other() -> None:
    with pytest.raises(Exit, match="cannot be set at the same time"):
        choose_prefix(FLAGS.parse(["--dest-prefix=b/", "--no-dest-prefix"]))


def test_the_destination_has_flags_of_its_own() -> None:
    """No server is needed: the files are read first."""
    done = subprocess.run(
        [ours_binary("etcdctl"), "make-mirror", "--dest-cert=a", "127.0.0.1:1"],
        env=clean_environment(),
        capture_output=True,
        text=True,
        timeout=PATIENCE_SECONDS,
        check=False,
    )
    assert (done.returncode, done.stderr) == (
        128,
        "Error: KeyFile and CertFile must both be present[key: , cert: a]\n",
    )
