"""The command `completion` in the tables of etcdctl and etcdutl."""

from typing import Final

from etcdkit.cli.common.tree import Command

SHELLS: Final = ("bash", "zsh", "fish", "powershell")

_DETAILS: Final = """bash, in ~/.bashrc:

$ source <(PROGRAM completion bash)

zsh, in ~/.zshrc, after compinit:

$ source <(PROGRAM completion zsh)

fish, in ~/.config/fish/config.fish:

$ PROGRAM completion fish | source

PowerShell, in the file $PROFILE:

> PROGRAM completion powershell | Out-String | Invoke-Expression"""


def completion_command(program: str) -> Command:
    return Command(
        "completion",
        f"[{'|'.join(SHELLS)}]",
        "Prints a script that completes command lines",
        details=_DETAILS.replace("PROGRAM", program),
        module="common.completion_scripts",
        choices=SHELLS,
        shows_flags=False,
    )
