"""Stands in for the TLS settings of an HTTP client that must need none."""

from __future__ import annotations


def no_tls(host: str) -> tuple[object, str]:
    raise AssertionError(host)
