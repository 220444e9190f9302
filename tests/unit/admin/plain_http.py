"""Stands in for the TLS settings of an HTTP client that must need none."""


def no_tls(host: str) -> tuple[object, str]:
    raise AssertionError(host)
