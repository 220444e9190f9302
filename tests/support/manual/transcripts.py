"""Reads the commands of a page's console block, and compares their output with the page's."""

import re
from typing import Final

from tests.support.manual.console import read_dialogue
from tests.support.manual.page_blocks import Block

LOG_LINE: Final = re.compile(r'^(\{"level"|\d{4}-\d\d-\d\d[T ]).*\n', re.MULTILINE)
# Times, sizes, revisions and ports.
NUMBER: Final = re.compile(r"\d[\d.:TZ-]*( [kMG]?B)?")
# It goes on after a line that ends with a backslash or with &&.
COMMAND: Final = re.compile(r"(?:.*(?:\\|&&)\n)*.*\n")


def read_commands(block: Block) -> list[tuple[str, str]]:
    """Return (command, what the page shows then)."""
    if block.language == "python":
        return [(f"python - <<'END'\n{block.text}END\n", "...")]
    # Where there are no prompts, the page does not show what is printed.
    return read_dialogue(block.text) or [(command, "...") for command in COMMAND.findall(block.text)]


def is_like(answer: str, shown: str) -> bool:
    """Compare them as the top of this file says. Lines of a log, which pages do not show, may come between."""
    seen, wanted = (NUMBER.sub("0", LOG_LINE.sub("", text)).strip() + "\n" for text in (answer, shown))
    pattern = re.escape(wanted).replace(re.escape("...\n"), ".*")
    return "failed: " not in answer and re.fullmatch(pattern, seen, re.DOTALL) is not None
