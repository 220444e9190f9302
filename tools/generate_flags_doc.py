"""Generates docs/reference/flags.md from the table of flags.

python tools/generate_flags_doc.py            write it
python tools/generate_flags_doc.py --check    exit 1 if the committed page differs from the table
"""

# ruff: noqa: E501

from __future__ import annotations

import sys
from pathlib import Path
from typing import Final

from etcdkit.embed.settings import flag_table as table
from etcdkit.embed.settings.config import Config
from etcdkit.embed.settings.feature_gates import GATES
from etcdkit.embed.settings.flag_table import FLAGS, ServerFlag

PAGE: Final = Path(__file__).resolve().parent.parent / "docs" / "reference" / "flags.md"

INTRODUCTION: Final = """# Flags of `etcd`

Made by `tools/generate_flags_doc.py` from `src/etcdkit/embed/settings/flag_table.py`; edit there.

Every flag of etcd 3.5, 3.6 and 3.7 is known. The column "support" says what a value other than the default does:

- **works**: it takes effect;
- **harmless**: it is taken and changes nothing, because what it tunes does not exist here;
- **refused**: the start fails, for the reason given.

A flag is written `-name` or `--name`, with its value behind `=` or as the next argument; booleans take theirs behind
`=` only. Each flag has a variable, `ETCD_` and the name in upper case with `_` for `-` (`ETCD_DATA_DIR`); to give both
is refused (older systemd units do: remove the flags from their line `ExecStart=`). With `--config-file` (or
`ETCD_CONFIG_FILE`) all others are ignored. A list may have spaces after its commas.

## The configuration file

The file is YAML or JSON. Each flag's name is a key; `log-outputs` and `cipher-suites` are lists. A duration is a text
such as `5s`, or whole nanoseconds. Go's etcd takes only the latter, and reads the following settings only from maps:

| map | keys |
| --- | --- |
| `client-transport-security`, `peer-transport-security` | `cert-file`, `key-file`, `client-cert-file`, `client-key-file`, `client-cert-auth`, `trusted-ca-file`, `auto-tls`, `skip-client-san-verification`, the lists `allowed-cn` and `allowed-hostname`; only etcdkit: `crl-file` |
| `socket-options` | `reuse-port`, `reuse-address` |
| `discovery-config` | `token`, `client` |
| its `client` | the list `endpoints`, `dial-timeout`, `request-timeout`, `keepalive-time`, `keepalive-timeout`, `secure` (`cert`, `key`, `cacert`, `insecure-transport`, `insecure-skip-tls-verify`), `auth` (`username`, `password`) |

An unknown or repeated key causes a warning. The start fails for a key that Go's etcd reads and etcdkit does not, and for
a setting about access that two keys contradict, or that would be lost by its spelling (`client_cert_auth`, `alowed-cn`)
or place (a repeated or unknown map, a second document). A name far from every known one (`ca-file`) only warns.
"""

GATES_INTRODUCTION: Final = """
## Feature gates

`--feature-gates=InitialCorruptCheck=true,CompactHashCheck=true` may be repeated; the variable and the key of the file
take the same text. `AllAlpha` and `AllBeta` set all gates of that stage that are not named. To give both a gate and its
flag is refused.

| gate | stage | default | flag | |
| --- | --- | --- | --- | --- |
"""


# The sections of `etcd --help` that share a table.
TABLES: Final[dict[str, tuple[str, ...]]] = {
    "Member": (table.UNLISTED, table.MEMBER, table.UNSAFE),
    "Clustering": (table.CLUSTERING,),
    "Security": (table.SECURITY, table.AUTH),
    "Monitoring and logging": (table.MONITORING, table.LOGGING),
    "v2 proxy": (table.PROXY,),
    "Experimental flags, and those of 3.6": (table.EXPERIMENTAL, table.NEWER, table.TRACING),
    table.OURS: (table.OURS,),
}
NAMES: Final = {flag.name for flag in FLAGS}


def page_text() -> str:
    assert {section for sections in TABLES.values() for section in sections} == {*table.SECTIONS, table.UNLISTED}
    parts = [INTRODUCTION]
    for title, sections in TABLES.items():
        flags = [flag for section in sections for flag in FLAGS if flag.section == section and flag.kind != "ignored"]
        rows = [_row(flag) for flag in flags if not _is_old_name(flag)]
        parts.append(f"\n## {title}\n\n| flag | default | support | |\n| --- | --- | --- | --- |\n" + "".join(rows))
    ignored = ", ".join(f"`--{flag.name}`" for flag in FLAGS if flag.kind == "ignored")
    parts.append(f"\nAs in etcd, these flags of etcd 0.4 are accepted and ignored: {ignored}.\n")
    return "".join([*parts, GATES_INTRODUCTION, *map(_gate_row, GATES)])


def _is_old_name(flag: ServerFlag) -> bool:
    return flag.name.startswith("experimental-") and flag.name.removeprefix("experimental-") in NAMES


def _gate_row(name: str) -> str:
    gate = GATES[name]
    flags = "".join(f"`--{flag.name}`" for flag in FLAGS if flag.config_field == gate.field)
    return f"| `{name}` | {gate.stage} | `{str(getattr(Config(), gate.field)).lower()}` | {flags} | {gate.help} |\n"


def _row(flag: ServerFlag) -> str:
    default = f"`{flag.shown_default}`" if flag.shown_default else ""
    note = f" *{flag.note}*" if flag.note else ""
    old_name = f", `--experimental-{flag.name}`" if f"experimental-{flag.name}" in NAMES else ""
    return f"| `--{flag.name}`{old_name} | {default} | {flag.support} | {flag.help}{note} |\n".replace("'|'", "'\\|'")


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
