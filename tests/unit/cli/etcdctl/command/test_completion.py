"""etcdctl completion."""

import pytest

from etcdkit.cli.etcdctl.main import run


def test_the_script_completes_etcdctl(capsys: pytest.CaptureFixture[str]) -> None:
    assert run(["completion", "bash"]) == 0
    assert capsys.readouterr().out.endswith("complete -o default -F _etcdctl_complete etcdctl\n")
