"""Words errors for Python programs. They are written with flags, because many have upstream's exact text."""

import re
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from etcdkit.admin.errors import AdminError

ARGUMENTS: Final = frozendict(
    {
        "`etcdutl snapshot restore` needs": "restore() needs",
        "--accept-loss": "accept_loss=True",
        "--after-save": "after_save",
        "--at": "point.at",
        "--every": "every",
        "--full-every": "full_every",
        "--history": "point.history",
        "--initial-advertise-peer-urls": "initial_advertise_peer_urls",
        "--initial-cluster": "initial_cluster",
        "--keep must": "keep must",
        "--revision": "point.revision",
        "--skip-hash-check=false": "skip_hash_check=False",
    }
)
# Whole words only: a path may contain the same letters.
_FLAG: Final = re.compile(rf"(?<!\S)({'|'.join(map(re.escape, ARGUMENTS))})(?![^\s=:,])")
_FOLDER: Final = re.compile(r'^(data|wal)-dir(?= ")')


@contextmanager
def naming_arguments() -> Iterator[None]:
    """Replace the flags in an AdminError. The commands print its `command_text`, which keeps them."""
    try:
        yield
    except AdminError as error:
        error.command_text = error.command_text or str(error)
        text = _FLAG.sub(lambda flag: ARGUMENTS[flag[0]], str(error))
        error.args = (_FOLDER.sub(r"\1_dir", text),)
        raise
