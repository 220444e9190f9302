"""Converts the keys below a prefix into an instance of a dataclass or a pydantic model.

Rules
  * The key `db/port` is the field `db.port`. pydantic converts the text to the field's type.
  * A list, a dictionary or a nested model can also be one key, with JSON as its value.
  * A key that also has keys below it is invalid only if the model has a field for it.
  * No error shows a value, or has a cause that does: a value may be a secret.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import fields as dataclass_fields
from dataclasses import is_dataclass
from typing import TYPE_CHECKING, Any, Final

from etcdkit.client.errors import InvalidSettings

if TYPE_CHECKING:
    from pydantic_core import ErrorDetails


# pydantic fills these into its messages from the model. All other parts may come from the value.
SAFE_MESSAGE_PARTS: Final = frozenset(
    "gt ge lt le multiple_of min_length max_length actual_length field_type pattern expected class_name".split()
)
PROBLEMS_SHOWN_MAX: Final = 5
CLASH_TEXT: Final = "it has a value, and also keys below it"


class _Folder(dict[str, Any]):
    """The fields that come from separate keys, unlike those of a JSON object."""


class Converter[Model]:
    """For one model and one prefix."""

    def __init__(self, model: type[Model], prefix: str) -> None:
        try:
            import pydantic  # late, because it is an extra, and takes longer to import than the client
        except ModuleNotFoundError:
            raise ModuleNotFoundError("client.settings needs pydantic: install etcdkit's extra `settings`") from None
        if not isinstance(model, type) or not (is_dataclass(model) or issubclass(model, pydantic.BaseModel)):
            raise TypeError("the model must be a class: a dataclass, or a subclass of pydantic.BaseModel")
        self._adapter: pydantic.TypeAdapter[Model] = pydantic.TypeAdapter(model)
        self._prefix = prefix

    def convert(self, values: Mapping[str, bytes]) -> Model:
        """Raise InvalidSettings. The names of the values are keys without the prefix."""
        from pydantic import ValidationError

        inputs: dict[str, object] = {name: _decode(value) for name, value in values.items()}
        while True:
            fields, clashes = _nest(inputs)
            try:
                model = self._adapter.validate_python(fields, strict=False)  # all values are text
            except ValidationError as error:
                problems = {_find_name(each, fields): _describe(each) for each in error.errors()}
                problems |= {name: CLASH_TEXT for name in problems if name in clashes}
            except Exception as error:  # pydantic passes on what a validator raises, except a ValueError
                problems = {"": f"the model has raised {type(error).__name__}"}
            else:
                problems = dict.fromkeys(_find_kept(clashes, model), CLASH_TEXT)
                if not problems:
                    return model
            # Only a failure shows which fields need JSON. A text field must keep a value that looks like JSON.
            parsed = _parse_json({name: inputs.get(name) for name in problems})
            if not parsed:
                raise self._error(problems)  # outside of `except`, so that it has no context with a value
            inputs.update(parsed)

    def _error(self, problems: Mapping[str, str]) -> InvalidSettings:
        lines = [f"{self._prefix + name!r}: {reason}" for name, reason in problems.items()]
        if len(lines) > PROBLEMS_SHOWN_MAX:
            lines[PROBLEMS_SHOWN_MAX:] = [f"and {len(lines) - PROBLEMS_SHOWN_MAX} more"]
        return InvalidSettings(f"invalid settings: {'; '.join(lines)}")


def _nest(inputs: Mapping[str, object]) -> tuple[_Folder, dict[str, object]]:
    """Return the fields, and the marker that stands there for each key with keys below it. No type accepts a marker."""
    fields = _Folder()
    clashes: dict[str, object] = {}
    for name in sorted(inputs):  # a key comes before those below it
        *folders, last = name.split("/")
        node = fields
        for depth, folder in enumerate(folders, 1):
            if not isinstance(node.setdefault(folder, _Folder()), _Folder):
                node[folder] = clashes["/".join(folders[:depth])] = object()
                break
            node = node[folder]
        else:
            if last:  # some programs mark a folder with a key that ends with the separator
                node[last] = inputs[name]
    return fields, clashes


def _find_kept(markers: Mapping[str, object], model: object) -> list[str]:
    """Return the names of the markers that are in the model: a field of the type Any takes them unchecked."""
    from pydantic import BaseModel

    seen: set[int] = set()
    waiting = [model] if markers else []
    while waiting:
        value = waiting.pop()
        if id(value) in seen:
            continue
        seen.add(id(value))
        if isinstance(value, BaseModel | Mapping):
            waiting.extend(dict(value).values())
        elif isinstance(value, tuple):
            waiting.extend(value)
        elif is_dataclass(value):
            waiting.extend(getattr(value, field.name, None) for field in dataclass_fields(value))
    return [name for name, marker in markers.items() if id(marker) in seen]


def _decode(value: bytes) -> str | bytes:
    """A value that is not text fits only a field for bytes."""
    try:
        return value.decode()
    except UnicodeDecodeError:
        return value


def _parse_json(inputs: Mapping[str, object]) -> dict[str, object]:
    """Return the inputs that are a JSON array or object, parsed."""
    import json  # late: most programs that import the client do not need it

    parsed = {}
    for name, text in inputs.items():
        if isinstance(text, str) and text.lstrip().startswith(("[", "{")):
            with suppress(ValueError, RecursionError):
                parsed[name] = json.loads(text)
    return parsed


def _find_name(problem: ErrorDetails, fields: _Folder) -> str:
    """Return the key or folder of a problem. Its location may also name a union's member, or a part of a value."""
    node, parts = fields, []
    for part in map(str, problem["loc"]):
        if part in node:
            parts.append(part)
            node = node[part]
            if not isinstance(node, _Folder):
                return "/".join(parts)
    if problem["type"] == "missing":
        parts.append(str(problem["loc"][-1]))
    return "/".join(parts)


def _describe(problem: ErrorDetails) -> str:
    is_standard = "url" in problem  # a custom error has no page in pydantic's manual
    if is_standard and SAFE_MESSAGE_PARTS.issuperset(problem.get("ctx", ())):
        return problem["msg"]
    return f"the model refuses it ({problem['type']})"
