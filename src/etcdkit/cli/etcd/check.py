"""`etcd --check`: prints what a start would do, or logs why it would be refused. Exit status 0 or 1."""

import asyncio

from etcdkit.base.invariant import StorageError
from etcdkit.base.log import close_logger
from etcdkit.cli.common.output import safe_message
from etcdkit.cli.etcd.start import EXIT_OK, EXIT_REFUSED, Prepared, log_failed_start
from etcdkit.embed.settings.errors import StartError
from etcdkit.embed.start.check import forecast_start


def run_check(prepared: Prepared) -> int:
    try:
        forecast = asyncio.run(forecast_start(prepared.config, prepared.log))
    except (StartError, StorageError, OSError) as error:
        log_failed_start(prepared.log, error)
        return EXIT_REFUSED
    finally:
        close_logger(prepared.log)
    print(safe_message(f"Found no reason to refuse the start. Plan: {forecast.plan}."))
    for what in forecast.unchecked:
        print(f"Not checked: {what}.")
    return EXIT_OK
