"""`etcd gateway` and `etcd grpc-proxy`: finds `start`, parses its flags, prints help like Go's cobra, runs the proxy.

exit 0    help
exit 1    everything else: a proxy ends only if it cannot serve, or by a signal
"""

__lazy_modules__ = ["etcdkit.cli.etcd.grpc_proxy", "etcdkit.proxy.grpc.run"]

import logging
import sys
from collections.abc import Coroutine, Sequence
from typing import Final

import uvloop

from etcdkit.base.log import build_logger, close_logger, log_info, log_warn
from etcdkit.cli.common.cobra_usage import usage_text
from etcdkit.cli.common.flags import FlagError, FlagSet, ParsedFlags
from etcdkit.cli.common.signals import exit_on_interrupt
from etcdkit.cli.common.tree import Command
from etcdkit.cli.etcd.grpc_proxy import read_settings
from etcdkit.cli.etcd.proxy_table import GATEWAY_DETAILS, GATEWAY_FLAGS, GRPC_PROXY_DETAILS, GRPC_PROXY_FLAGS
from etcdkit.embed.settings.errors import StartError
from etcdkit.proxy.discovery import SrvSettings
from etcdkit.proxy.gateway.start import GatewaySettings, WrongAddress, run_gateway
from etcdkit.proxy.grpc.run import run_grpc_proxy

EXIT_OK: Final = 0
EXIT_FAILED: Final = 1

GATEWAY: Final = "gateway"
GRPC_PROXY: Final = "grpc-proxy"
START: Final = "start"

# The command `start` of each proxy.
PROXIES: Final = frozendict(
    {
        GATEWAY: Command(START, "", "start the gateway", details=GATEWAY_DETAILS, flags=GATEWAY_FLAGS),
        GRPC_PROXY: Command(START, "", "start the grpc proxy", details=GRPC_PROXY_DETAILS, flags=GRPC_PROXY_FLAGS),
    }
)


def run_proxy(arguments: Sequence[str]) -> int:
    """Run `etcd gateway ...` or `etcd grpc-proxy ...`; `arguments` begins with the program's name."""
    _, proxy, *words = arguments
    start = PROXIES[proxy]
    path = [Command("etcd", "", ""), Command(proxy, "", f"{proxy} related command", children=[start])]
    if _take_start(words):
        path.append(start)
    command = path[-1]
    try:
        parsed = FlagSet(command.own_flags).parse(words)
    except FlagError as error:
        # As in etcd: cobra prints the error, and etcd's main prints it again.
        print(f"Error: {error}\n{usage_text(path)}\n{error}", end="", file=sys.stderr)
        return EXIT_FAILED
    if command is not start or parsed.boolean("help"):
        print("\n\n".join(filter(None, [command.summary, command.details, usage_text(path)])), end="")
        return EXIT_OK
    return _serve(proxy, parsed, arguments)


def _take_start(words: list[str]) -> bool:
    """Remove `start` if it is the first word that is not a flag; return whether it was there."""
    at = 0
    while at < len(words) and words[at].startswith("-") and words[at] != "--":
        # Cobra treats the next word as the flag's value: of the group's own flags, only help has none.
        at += 1 if "=" in words[at] or words[at] in ("-h", "--help") else 2
    if at < len(words) and words[at] == START:
        del words[at]
        return True
    return False


def _serve(proxy: str, flags: ParsedFlags, arguments: Sequence[str]) -> int:
    log = build_logger(level="debug" if proxy == GRPC_PROXY and flags.boolean("debug") else "info")
    log_info(log, "Running: ", args=list(arguments))
    exit_on_interrupt()
    try:
        work = _start_gateway(flags, log) if proxy == GATEWAY else _start_grpc_proxy(flags, log)
        uvloop.run(work)
    except WrongAddress as error:
        print(error, end="")
    except (StartError, OSError) as error:
        print(error, file=sys.stderr)
    finally:
        close_logger(log)
    return EXIT_FAILED


def _start_gateway(flags: ParsedFlags, log: logging.Logger) -> Coroutine[None, None, None]:
    settings = GatewaySettings(
        listen_address=flags.string("listen-addr"),
        endpoints=flags.strings("endpoints"),
        retry_seconds=flags.seconds("retry-delay"),
        srv=SrvSettings(
            domain=flags.string("discovery-srv"),
            service_name=flags.string("discovery-srv-name"),
            is_insecure=flags.boolean("insecure-discovery"),
            trusted_ca_file=flags.string("trusted-ca-file"),
        ),
    )
    return run_gateway(settings, log)


def _start_grpc_proxy(flags: ParsedFlags, log: logging.Logger) -> Coroutine[None, None, None]:
    if flags.boolean("experimental-enable-grpc-logging"):
        log_warn(log, "ignoring --experimental-enable-grpc-logging; a member can log requests with --audit-log")
    return run_grpc_proxy(read_settings(flags), log)
