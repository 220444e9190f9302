"""Starts distributed tracing from the settings. Imported only if it is on."""

import logging

from etcdkit.base.log import log_info
from etcdkit.embed.settings.config import Config
from etcdkit.embed.settings.errors import StartError


class MemberTracing:
    """The interceptor makes the spans, and `export` sends them."""

    def __init__(self, config: Config, log: logging.Logger) -> None:
        """Raise StartError."""
        try:
            from etcdkit.api.tracing.exporter import SpanExport
            from etcdkit.api.tracing.interceptor import TracingInterceptor

            self.export = SpanExport(
                log,
                address=config.distributed_tracing_address,
                service_name=config.distributed_tracing_service_name,
                instance_id=config.distributed_tracing_instance_id,
            )
        except ImportError as error:
            raise StartError(
                f"--enable-distributed-tracing needs the extra `tracing` ({error}): "
                "pip install '.[server,tracing]' in a checkout of etcdkit"
            ) from None
        except ValueError as error:
            raise StartError(f"--distributed-tracing-address or an OTEL_ variable is invalid: {error}") from None
        self.interceptor = TracingInterceptor(self.export.provider, config.distributed_tracing_sampling_rate)
        log_info(log, "distributed tracing setup enabled")
