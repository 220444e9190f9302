"""Generates docs/flags.md from the table of flags.

python tools/generate_flags_doc.py            write it
python tools/generate_flags_doc.py --check    exit 1 if the committed page differs from the table
"""

from __future__ import annotations

import sys
from pathlib import Path
from typing import Final

from etcdkit.embed.settings.config import Config
from etcdkit.embed.settings.feature_gates import GATES
from etcdkit.embed.settings.flag_table import FLAGS, HARMLESS, REFUSED, SECTIONS, WORKS, ServerFlag

PAGE: Final = Path(__file__).resolve().parent.parent / "docs" / "flags.md"

INTRODUCTION: Final = """# Flags of `etcd`

Made by `tools/generate_flags_doc.py` from `src/etcdkit/embed/settings/flag_table.py`; edit there.

Every flag of etcd 3.5, 3.6 and 3.7 is known. What becomes of a value other than the default:

- **works**: it takes effect;
- **harmless**: it is taken and changes nothing, because what it tunes does not exist here;
- **refused**: the start fails, for the reason given. Nothing is taken and then silently not done.

A flag is written `-name` or `--name`, with its value behind `=` or as the next argument; booleans take theirs behind
`=` only. Each flag has a variable, `ETCD_` and the name in upper case with `_` for `-` (`ETCD_DATA_DIR`); to give both
is refused (older systemd units do: remove the flags from their line `ExecStart=`). With `--config-file` (or
`ETCD_CONFIG_FILE`) all others are ignored. Keys of the file are the names of the flags, but durations are whole
nanoseconds there, and the TLS and socket flags stand in maps (`client-transport-security`, `peer-transport-security`,
`socket-options`).
"""

GATES_INTRODUCTION: Final = """
## Feature gates

`--feature-gates=InitialCorruptCheck=true,CompactHashCheck=true` may be repeated; the variable and the key of the file
take the same text. `AllAlpha` and `AllBeta` set all gates of that stage that are not named. To give both a gate and its
flag is refused.

| gate | stage | default | flag | |
| --- | --- | --- | --- | --- |
"""

SUPPORT_ORDER: Final = (WORKS, HARMLESS, REFUSED)


def page_text() -> str:
    counts = ", ".join(f"{sum(flag.support == level for flag in FLAGS)} {level}" for level in SUPPORT_ORDER)
    parts = [INTRODUCTION, f"\n{len(FLAGS)} flags: {counts}.\n"]
    for section in (*SECTIONS, ""):
        rows = [_row(flag) for flag in FLAGS if flag.section == section]
        title = section or "Not in the help text"
        parts.append(f"\n## {title}\n\n| flag | default | support | |\n| --- | --- | --- | --- |\n" + "".join(rows))
    return "".join([*parts, GATES_INTRODUCTION, *map(_gate_row, GATES)])


def _gate_row(name: str) -> str:
    gate = GATES[name]
    flags = "".join(f"`--{flag.name}`" for flag in FLAGS if flag.config_field == gate.field)
    return f"| `{name}` | {gate.stage} | `{str(getattr(Config(), gate.field)).lower()}` | {flags} | {gate.help} |\n"


def _row(flag: ServerFlag) -> str:
    default = f"`{flag.shown_default}`" if flag.shown_default else ""
    note = f" *{flag.note}*" if flag.note else ""
    return f"| `--{flag.name}` | {default} | {flag.support} | {flag.help}{note} |\n".replace("'|'", "'\\|'")


def main() -> None:
    text = page_text()
    if "--check" in sys.argv:
        if not PAGE.exists() or PAGE.read_text() != text:
            raise SystemExit(f"stale: {PAGE.name} (run python tools/generate_flags_doc.py)")
        return
    PAGE.write_text(text)
    print(f"wrote {PAGE}")


if __name__ == "__main__":
    main()
