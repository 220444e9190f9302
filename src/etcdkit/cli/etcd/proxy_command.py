"""`etcd gateway` and `etcd grpc-proxy`: finds `start`, parses its flags, prints help like Go's cobra, runs the proxy.

exit 0    help
exit 1    everything else: a proxy ends only if it cannot serve, or by a signal
"""

import logging
import sys
from collections.abc import Coroutine, Sequence
from typing import Final

from etcdkit.base.log import build_logger, close_logger, log_info, log_warn
from etcdkit.cli.common.flag_usage import flag_lines
from etcdkit.cli.common.flags import BOOL, CommandFlag, FlagError, FlagSet, ParsedFlags
from etcdkit.cli.common.signals import exit_on_interrupt
from etcdkit.cli.etcd.proxy_table import GATEWAY_DETAILS, GATEWAY_FLAGS, GRPC_PROXY_DETAILS, GRPC_PROXY_FLAGS
from etcdkit.embed.settings.errors import StartError

EXIT_OK: Final = 0
EXIT_FAILED: Final = 1

GATEWAY: Final = "gateway"
GRPC_PROXY: Final = "grpc-proxy"
START: Final = "start"


class Proxy:
    """One of the two sub-commands. `title` is its name in help texts, and `details` has its rules."""

    __slots__ = ("name", "title", "details", "flags")

    def __init__(self, name: str, title: str, details: str, flags: Sequence[CommandFlag]) -> None:
        self.name = name
        self.title = title
        self.details = details
        self.flags = flags


PROXIES: Final = {
    GATEWAY: Proxy(GATEWAY, "the gateway", GATEWAY_DETAILS, GATEWAY_FLAGS),
    GRPC_PROXY: Proxy(GRPC_PROXY, "the grpc proxy", GRPC_PROXY_DETAILS, GRPC_PROXY_FLAGS),
}


def run_proxy(arguments: Sequence[str]) -> int:
    """Run `etcd gateway ...` or `etcd grpc-proxy ...`; `arguments` begins with the program's name."""
    proxy = PROXIES[arguments[1]]
    words = list(arguments[2:])
    is_start = _take_start(words, proxy)
    flags = (*(proxy.flags if is_start else ()), _help_flag(START if is_start else proxy.name))
    page = _start_page(proxy, flags) if is_start else _group_page(proxy, flags)
    try:
        parsed = FlagSet(flags).parse(words)
    except FlagError as error:
        # As in etcd: cobra prints the error, and etcd's main prints it again.
        print(f"Error: {error}\n{page}\n{error}", end="", file=sys.stderr)
        return EXIT_FAILED
    if not is_start or parsed.boolean("help"):
        summary = f"start {proxy.title}\n\n{proxy.details}" if is_start else f"{proxy.name} related command"
        print(f"{summary}\n\n{page}", end="")
        return EXIT_OK
    return _serve(proxy, parsed, arguments)


def _take_start(words: list[str], proxy: Proxy) -> bool:
    """Remove `start` if it is the first word that is not a flag; return whether it was there."""
    at = 0
    while at < len(words) and words[at].startswith("-") and words[at] != "--":
        # Cobra treats the next word as the flag's value: of the group's own flags, only help has none.
        at += 1 if "=" in words[at] or words[at] in ("-h", "--help") else 2
    if at < len(words) and words[at] == START:
        del words[at]
        return True
    return False


def _serve(proxy: Proxy, flags: ParsedFlags, arguments: Sequence[str]) -> int:
    import uvloop

    log = build_logger(level="debug" if proxy.name == GRPC_PROXY and flags.boolean("debug") else "info")
    log_info(log, "Running: ", args=list(arguments))
    exit_on_interrupt()
    try:
        work = _start_gateway(flags, log) if proxy.name == GATEWAY else _start_grpc_proxy(flags, log)
        uvloop.run(work)
    except (StartError, OSError) as error:
        _complain(error)
    finally:
        close_logger(log)
    return EXIT_FAILED


def _start_gateway(flags: ParsedFlags, log: logging.Logger) -> Coroutine[None, None, None]:
    from etcdkit.proxy.discovery import SrvSettings
    from etcdkit.proxy.gateway.start import GatewaySettings, run_gateway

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
    from etcdkit.cli.etcd.grpc_proxy import read_settings
    from etcdkit.proxy.grpc.run import run_grpc_proxy

    if flags.boolean("experimental-enable-grpc-logging"):
        log_warn(log, "ignoring --experimental-enable-grpc-logging; a member can log requests with --audit-log")
    return run_grpc_proxy(read_settings(flags), log)


def _complain(error: Exception) -> None:
    from etcdkit.proxy.gateway.start import WrongAddress

    if isinstance(error, WrongAddress):
        print(error, end="")
    else:
        print(error, file=sys.stderr)


# -- help pages like cobra's


def _help_flag(name: str) -> CommandFlag:
    return CommandFlag("help", BOOL, "false", f"help for {name}", "h")


def _group_page(proxy: Proxy, flags: Sequence[CommandFlag]) -> str:
    command = f"etcd {proxy.name} [command]"
    return (
        f"Usage:\n  {command}\n\nAvailable Commands:\n  start       start {proxy.title}\n\n{_flags_text(flags)}\n"
        f'Use "{command} --help" for more information about a command.\n'
    )


def _start_page(proxy: Proxy, flags: Sequence[CommandFlag]) -> str:
    return f"Usage:\n  etcd {proxy.name} start [flags]\n\n{_flags_text(flags)}"


def _flags_text(flags: Sequence[CommandFlag]) -> str:
    return "\n".join(["Flags:", *flag_lines(flags), ""])
