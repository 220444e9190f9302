"""Describes message fields in the same way with all supported versions of protobuf."""

from typing import Any


def is_repeated(field: Any) -> bool:
    """protobuf has `is_repeated` from 6.31 on, and lacks `label` from 7 on."""
    return bool(field.is_repeated if hasattr(field, "is_repeated") else field.label == field.LABEL_REPEATED)
