"""The command `completion` of both programs."""

from etcdkit.cli.common.completion_command import SHELLS, completion_command


def test_the_help_page_names_the_program() -> None:
    details = completion_command("etcdutl").details
    assert "source <(etcdutl completion bash)" in details and "PROGRAM" not in details
    assert all(f"etcdutl completion {shell}" in details for shell in SHELLS)
