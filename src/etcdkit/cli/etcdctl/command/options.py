"""etcdctl options: lists the flags that every command takes."""

from etcdkit.cli.common.cobra_usage import flag_lines
from etcdkit.cli.etcdctl.session import Session
from etcdkit.cli.etcdctl.table import GLOBAL_FLAGS


def run(session: Session) -> None:
    print("The following options can be passed to any command:\n", *flag_lines(GLOBAL_FLAGS), sep="\n")
