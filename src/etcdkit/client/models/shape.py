"""The forms of data that a field accepts: a text, a duration, a list, a model, or several of them.

They come from pydantic's core schema, in which aliases, generics and forward references are resolved already.
"""

from collections.abc import Iterator, Mapping
from contextlib import suppress
from copy import deepcopy
from dataclasses import dataclass
from enum import Enum
from functools import cached_property
from os import PathLike
from typing import Any, Final

type Schema = Mapping[str, Any]

ANY: Final[Schema] = {"type": "any"}
_ARRAYS: Final = ("list", "set", "frozenset", "deque", "generator", "tuple", "named-tuple")
_MAPPINGS: Final = ("dict", "ordered-dict", "frozendict", "counter")
# Validators that get the data before the type does.
_FIRST_VALIDATORS: Final = ("function-before", "function-wrap", "function-plain")
_MODELS: Final = ("model-fields", "dataclass-args", "typed-dict", "named-tuple")
# Schemas that only wrap another one, and where they keep it. The data that we pass is like that of JSON.
_WRAPPED_IN: Final = {
    "custom-error": "schema",
    "dataclass": "schema",
    "default": "schema",
    "definitions": "schema",
    "function-after": "schema",
    "function-before": "schema",
    "function-wrap": "schema",
    "json-or-python": "json_schema",
    "lax-or-strict": "lax_schema",
    "model": "schema",
    "nullable": "schema",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class Field:
    attribute: str
    names: list[str]  # by which data can set it: its aliases, or the attribute
    shape: Shape
    schema: Schema

    @property
    def has_default(self) -> bool:
        return bool(self.schema["type"] == "default")

    def find_default(self) -> object:
        """Return None if it has none, if the default depends on other fields, or if it cannot be made."""
        if "default_factory" in self.schema and not self.schema.get("default_factory_takes_data"):
            with suppress(Exception):  # the keys may have what it lacks; if they do not, the validation says so
                return self.schema["default_factory"]()
        return self.schema.get("default")


class Model:
    """A dataclass, a pydantic model, a TypedDict or a NamedTuple. `owner` has its class and its configuration."""

    def __init__(self, schema: Schema, owner: Schema, definitions: dict[str, Schema]) -> None:
        config = owner.get("config", {})
        self.kind: type = dict if schema["type"] == "typed-dict" else owner["cls"]
        self.fields = list(_list_fields(schema, config, definitions))
        self.by_name = {name: field for field in self.fields for name in field.names}
        keeps_extras = schema.get("extra_behavior", config.get("extra_fields_behavior")) == "allow"
        self.extras = Shape(schema.get("extras_schema", ANY), definitions) if keeps_extras else None


class Shape:
    """What one type accepts; a union accepts what any of its members does. It is read late, for recursive models."""

    def __init__(self, schema: Schema, definitions: dict[str, Schema]) -> None:
        self._schema = schema
        self._definitions = definitions

    @cached_property
    def types(self) -> frozenset[str]:
        """The names of the members' schemas, such as "str" and "timedelta"."""
        return frozenset(schema["type"] for schema, _ in self._members)

    @cached_property
    def is_text(self) -> bool:
        return not self.types.isdisjoint(("str", "bytes", "any"))

    @cached_property
    def choices(self) -> list[object]:
        """The values of a Literal, or the members of an Enum."""
        return [choice for schema, _ in self._members for choice in schema.get("expected", schema.get("members", ()))]

    @cached_property
    def models(self) -> list[Model]:
        return [Model(each, owner, self._definitions) for each, owner in self._members if each["type"] in _MODELS]

    @cached_property
    def items(self) -> Shape | None:
        """The shape of an array's items; None if it cannot be an array."""
        return self._find_inner(_ARRAYS, "items_schema")

    @cached_property
    def values(self) -> Shape | None:
        """The shape of a dictionary's values; None if it cannot be a dictionary."""
        return self._find_inner(_MAPPINGS, "values_schema")

    @cached_property
    def has_own_validator(self) -> bool:
        """Whether the program's code gets the data first, so that the type does not say which forms it accepts."""
        return any(_is_own_validator(schema) for schema, _ in self._layers)

    def changes(self, value: object) -> bool:
        """Return whether its validation turns the value into another one."""
        with suppress(Exception):  # it may need the other fields; the validation of the model reports a real refusal
            return bool(self._validate(value) != value)
        return False

    def accepts(self, value: object) -> bool:
        """Return whether the value is valid without the other fields."""
        try:
            self._validate(deepcopy(value))  # a validator may change its argument
        except Exception:
            return False
        return True

    def _validate(self, value: object) -> object:
        from pydantic_core import SchemaValidator  # it is an extra

        schema: Any = {"type": "definitions", "schema": self._schema, "definitions": list(self._definitions.values())}
        return SchemaValidator(schema).validate_python(value, strict=False)

    def find_choice(self, text: str) -> list[object]:
        """Return the choices that are written so: at most one. A text that is a choice itself comes first."""
        spelled = [choice for choice in self.choices if spell(choice) == text]
        return sorted(spelled, key=lambda choice: not isinstance(choice, str))[:1]

    def _find_inner(self, types: tuple[str, ...], name: str) -> Shape | None:
        found: list[Schema] = []
        for schema, _ in self._members:
            if schema["type"] in (*types, "any"):
                inner = schema.get(name) or ANY  # that of `tuple[()]` is empty
                found += inner if isinstance(inner, list) else [inner]  # a tuple has one for each position
        return Shape({"type": "union", "choices": found}, self._definitions) if found else None

    @cached_property
    def _members(self) -> list[tuple[Schema, Schema]]:
        return [(schema, owner) for schema, owner in self._layers if schema["type"] not in _WRAPPED_IN]

    @cached_property
    def _layers(self) -> list[tuple[Schema, Schema]]:
        return list(self._list_members(self._schema, self._schema))

    def _list_members(self, schema: Schema, owner: Schema) -> Iterator[tuple[Schema, Schema]]:
        """Yield each member of a union and its wrappers, with the closest schema that has a configuration."""
        kind = schema["type"]
        owner = schema if kind in ("model", "dataclass", "typed-dict", "named-tuple") else owner
        self._definitions.update((each["ref"], each) for each in schema.get("definitions", ()))
        if _is_path(schema):  # pydantic reads it as a text, but a line end is no part of it
            yield {"type": "path"}, owner
        elif kind in _WRAPPED_IN:
            yield schema, owner
            yield from self._list_members(schema[_WRAPPED_IN[kind]], owner)
        elif kind == "definition-ref":
            yield from self._list_members(self._definitions[schema["schema_ref"]], owner)
        elif kind == "chain":
            yield from self._list_members(schema["steps"][0], owner)
        elif kind in ("union", "tagged-union"):
            for choice in schema["choices"].values() if kind == "tagged-union" else schema["choices"]:
                yield from self._list_members(choice[0] if isinstance(choice, tuple) else choice, owner)
        else:
            yield schema, owner


def _is_own_validator(schema: Schema) -> bool:
    """pydantic builds some types from validators, too: a URL, for example."""
    if schema["type"] not in _FIRST_VALIDATORS:
        return False
    return not str(getattr(schema["function"]["function"], "__module__", "")).startswith("pydantic.")


def _is_path(schema: Schema) -> bool:
    kind = schema.get("strict_schema", {}).get("python_schema", {}).get("cls")
    return isinstance(kind, type) and issubclass(kind, PathLike)


def spell(choice: object) -> str:
    """Return how a key or its name writes a choice."""
    value = choice.value if isinstance(choice, Enum) else choice
    if isinstance(value, bytes):
        return value.decode(errors="surrogateescape")
    return str(value).lower() if isinstance(value, bool) else str(value)


def _list_fields(schema: Schema, config: Mapping[str, Any], definitions: dict[str, Schema]) -> Iterator[Field]:
    fields = schema["fields"]
    for attribute, field in fields.items() if isinstance(fields, dict) else ((each["name"], each) for each in fields):
        if not field.get("init", True):
            continue
        paths = _list_paths(field.get("validation_alias")) if config.get("validate_by_alias", True) else []
        if not paths or config.get("validate_by_name"):
            paths.append([attribute])
        # An AliasPath picks the field out of a larger value, about which the schema says nothing.
        shape = Shape(field["schema"] if all(len(path) == 1 for path in paths) else ANY, definitions)
        yield Field(attribute=attribute, names=[path[0] for path in paths], shape=shape, schema=field["schema"])


def _list_paths(alias: str | list[Any] | None) -> list[list[str]]:
    """An alias is a name, a path, or a list of paths."""
    if alias is None:
        return []
    if isinstance(alias, str):
        return [[alias]]
    return list(alias) if isinstance(alias[0], list) else [alias]
