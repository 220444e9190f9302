"""Reads servers' JSON responses; invalid JSON gets the error texts of Go's encoding/json."""

import json
from typing import Any

from etcdkit.cli.etcdctl2.client import ClientError
from etcdkit.transport.http1.request_head import HttpAnswer


def read_record(answer: HttpAnswer) -> dict[str, Any]:
    """Return the JSON object of an answer. Raise ClientError."""
    text = answer.body.decode("utf-8", "replace")
    try:
        record = json.loads(text)
    except json.JSONDecodeError as error:
        if error.pos >= len(text.rstrip()):
            raise ClientError("unexpected end of JSON input") from None
        place = "after top-level value" if error.msg == "Extra data" else "looking for beginning of value"
        raise ClientError(f"invalid character '{text[error.pos]}' {place}") from None
    if not isinstance(record, dict):
        raise ClientError("json: the response is no object")
    return record


def check_status(answer: HttpAnswer, *expected: int) -> None:
    """Raise ClientError unless the status is one of these."""
    if answer.status not in expected:
        raise ClientError(f"unexpected status code {answer.status}")


def check_message(answer: HttpAnswer, *expected: int) -> None:
    """Raise the error in the body unless the status is one of these."""
    if answer.status not in expected:
        raise ClientError(str(read_record(answer).get("message", "")))


def read_strings(record: dict[str, Any], name: str) -> list[str]:
    """Return a list of strings; an empty one if the field is missing or null."""
    values = record.get(name) or []
    return [str(value) for value in values] if isinstance(values, list) else []
