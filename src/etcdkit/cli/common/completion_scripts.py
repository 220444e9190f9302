"""Completion scripts: each shell's way to ask `__complete` (see `completion`) at the tab key."""

from collections.abc import Sequence
from typing import Final

from etcdkit.cli.common.completion_command import SHELLS
from etcdkit.cli.common.exits import ERROR, Exit
from etcdkit.cli.common.session import CommandSession

# The words are those of the line up to the cursor: bash's own list splits them at = and :. It offers file names if
# there are no choices. macOS has bash 3, without compopt.
_BASH: Final = r"""_PROGRAM_complete() {
  local choice words
  read -ra words <<< "${COMP_LINE:0:COMP_POINT}"
  [[ ${COMP_LINE:0:COMP_POINT} == *[[:space:]] ]] && words+=("")
  COMPREPLY=()
  while IFS= read -r choice; do
    case $choice in
      :0) ;;
      :*) compopt +o default 2>/dev/null ;;
      *) COMPREPLY+=("$choice") ;;
    esac
  done < <(PROGRAM __completeNoDesc "${words[@]:1}" 2>/dev/null)
}
complete -o default -F _PROGRAM_complete PROGRAM
"""

_ZSH: Final = r"""#compdef PROGRAM
_PROGRAM() {
  local -a choices
  local choice
  for choice in "${(@f)$(PROGRAM __complete "${(@Q)words[2,CURRENT]}" 2>/dev/null)}"; do
    case $choice in
      :0) (( $#choices )) || { compset -P '-*='; _files } ;;
      :*) ;;
      *) choices+=("${${choice//:/\\:}/$'\t'/:}") ;;
    esac
  done
  (( $#choices )) && { compset -P '-*='; _describe PROGRAM choices }
}
# As a file of $fpath this is the function itself; otherwise it is registered.
if [[ ${funcstack[1]} == _PROGRAM ]]; then _PROGRAM; else compdef _PROGRAM PROGRAM; fi
"""

_FISH: Final = r"""function __PROGRAM_complete
  set -l words (commandline -opc) (commandline -ct)
  set -l choices (PROGRAM __complete $words[2..-1] 2>/dev/null)
  if test "$choices" = :0
    __fish_complete_path $words[-1]
  else
    set -l flag (string match -r -- '^-.*=' $words[-1])
    string match -v ':*' -- $choices | string replace -r '^' -- "$flag"
  end
end
complete -c PROGRAM -f -a '(__PROGRAM_complete)'
"""

_POWERSHELL: Final = r"""Register-ArgumentCompleter -Native -CommandName PROGRAM -ScriptBlock {
  param($typed, $line, $cursor)
  $words = @($line.CommandElements | Select-Object -Skip 1 |
    Where-Object { $_.Extent.StartOffset -lt $cursor } | ForEach-Object { $_.Extent.Text })
  if (-not $typed) { $words += '' }
  $flag = [regex]::Match($typed, '^-.*=').Value
  PROGRAM __complete @words 2>$null | Where-Object { $_ -notlike ':*' } | ForEach-Object {
    $name, $text = $_ -split "`t", 2
    [System.Management.Automation.CompletionResult]::new("$flag$name", $name, 'ParameterValue', $text ? $text : $name)
  }
}
"""

_SCRIPTS: Final = {"bash": _BASH, "zsh": _ZSH, "fish": _FISH, "powershell": _POWERSHELL}


def run(session: CommandSession) -> None:
    print(script_for(session.program, session.words), end="")


def script_for(program: str, words: Sequence[str]) -> str:
    """Return the script for the shell that is named by the arguments of `completion`."""
    if len(words) != 1:
        raise Exit(ERROR, f"accepts 1 arg(s), received {len(words)}")
    if words[0] not in SHELLS:
        raise Exit(ERROR, f'invalid argument "{words[0]}" for "{program} completion"')
    return _SCRIPTS[words[0]].replace("PROGRAM", program)
