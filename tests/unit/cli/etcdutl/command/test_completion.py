"""etcdutl completion."""

import pytest

from etcdkit.cli.etcdutl.main import run


def test_the_script_completes_etcdutl(capsys: pytest.CaptureFixture[str]) -> None:
    assert run(["completion", "bash"]) == 0
    assert capsys.readouterr().out.endswith("complete -o default -F _etcdutl_complete etcdutl\n")


def test_required_flags_are_offered_first(capsys: pytest.CaptureFixture[str]) -> None:
    assert run(["__completeNoDesc", "defrag", "-"]) == 0
    assert capsys.readouterr().out == "--data-dir\n:4\n"
