"""The text of `etcd --help`, generated from the table of flags."""

import os
import sys
from typing import Final

from etcdkit.base.behavior import AUTO, BEHAVIORS, V3_5
from etcdkit.base.version import GIT_SHA, RELEASE
from etcdkit.embed.settings.flag_table import FLAGS, SECTIONS
from etcdkit.transport.http2.choice import choose_implementation

USAGE: Final = """Usage:

  etcd [flags]
    Run a member.

  etcd --version
    Print the version.

  etcd -h | --help
    Print this and all flags.

  etcd --config-file FILE
    Run a member with the settings of a YAML or JSON file. Other settings, except --trust-peer-network, are ignored.

  etcd --check [flags]
    Tell whether a start with these flags would be refused. Change no file, bind no port, and ask no peer.

  etcd demo [--members N]
    Run a throwaway cluster on this machine, until Ctrl-C.

  etcd gateway
    Run a TCP proxy in front of a cluster.

  etcd grpc-proxy
    Run a gRPC proxy in front of a cluster.
"""

UNSAFE_WARNING: Final = "Unsafe flags break Raft's guarantees: use them to recover data, not to run a cluster.\n"


def flags_text() -> str:
    """Return all flags by section, each with its default and one sentence."""
    parts = [f"\n{section}:\n{_section_text(section)}" for section in SECTIONS]
    return "".join(parts) + "\n" + UNSAFE_WARNING


def _section_text(section: str) -> str:
    return "".join(
        f"  --{flag.name} '{flag.shown_default}'\n    {flag.help}\n" for flag in FLAGS if flag.section == section
    )


def version_text(behave_as: str = AUTO) -> str:
    """Return four lines with etcd's keys, then ours. These avoid "Version", which scripts search for."""
    python = f"{sys.implementation.name}{sys.version.split()[0]}"
    return (
        f"etcd Version: {BEHAVIORS.get(behave_as, V3_5).version}\n"
        f"Git SHA: {GIT_SHA}\n"
        f"Go Version: none ({python})\n"
        f"Go OS/Arch: {sys.platform}/{_go_architecture()}\n"
        f"etcdkit HTTP/2: {choose_implementation()}\n"
        f"etcdkit release: {RELEASE}\n"
    )


def _go_architecture() -> str:
    machine = os.uname().machine
    return {"x86_64": "amd64", "aarch64": "arm64"}.get(machine, machine)
