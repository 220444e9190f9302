"""Selects the printer for a format; only that printer's module is imported."""

from typing import BinaryIO, Final

from etcdkit.base.behavior import V3_5, Behavior
from etcdkit.cli.common.exits import BAD_FEATURE, Exit
from etcdkit.cli.common.printer.base import Printer

FORMATS: Final = ("simple", "json", "fields", "table", "protobuf")


def check_format(name: str, offered: tuple[str, ...] = FORMATS) -> None:
    if name not in FORMATS:
        raise Exit(BAD_FEATURE, "unsupported output format")
    if name not in offered:
        raise Exit(BAD_FEATURE, f"{name} not supported as output format")


def make_printer(name: str, out: BinaryIO, *, hex_wanted: bool, behavior: Behavior = V3_5) -> Printer:
    """Return the printer for the format `name`. Raise Exit if there is none."""
    check_format(name)
    if name == "simple":
        from etcdkit.cli.common.printer.simple import SimplePrinter

        return SimplePrinter(out, hex_wanted=hex_wanted, behavior=behavior)
    if name == "json":
        from etcdkit.cli.common.printer.json import JsonPrinter

        return JsonPrinter(out, hex_wanted=hex_wanted, behavior=behavior)
    if name == "fields":
        from etcdkit.cli.common.printer.fields import FieldsPrinter

        return FieldsPrinter(out, hex_wanted=hex_wanted, behavior=behavior)
    if name == "table":
        from etcdkit.cli.common.printer.table import TablePrinter

        return TablePrinter(out, hex_wanted=hex_wanted, behavior=behavior)
    from etcdkit.cli.common.printer.protobuf import ProtobufPrinter

    return ProtobufPrinter(out, hex_wanted=hex_wanted, behavior=behavior)
