"""Selects the printer for a format; only that printer's module is imported."""

__lazy_modules__ = [
    "etcdkit.cli.common.printer.fields",
    "etcdkit.cli.common.printer.json",
    "etcdkit.cli.common.printer.protobuf",
    "etcdkit.cli.common.printer.simple",
    "etcdkit.cli.common.printer.table",
]

from typing import BinaryIO, Final

from etcdkit.base.behavior import V3_5, Behavior
from etcdkit.cli.common.exits import BAD_FEATURE, Exit
from etcdkit.cli.common.printer.base import Printer
from etcdkit.cli.common.printer.fields import FieldsPrinter
from etcdkit.cli.common.printer.json import JsonPrinter
from etcdkit.cli.common.printer.protobuf import ProtobufPrinter
from etcdkit.cli.common.printer.simple import SimplePrinter
from etcdkit.cli.common.printer.table import TablePrinter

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
        return SimplePrinter(out, hex_wanted=hex_wanted, behavior=behavior)
    if name == "json":
        return JsonPrinter(out, hex_wanted=hex_wanted, behavior=behavior)
    if name == "fields":
        return FieldsPrinter(out, hex_wanted=hex_wanted, behavior=behavior)
    if name == "table":
        return TablePrinter(out, hex_wanted=hex_wanted, behavior=behavior)
    return ProtobufPrinter(out, hex_wanted=hex_wanted, behavior=behavior)
