"""Turns keys into the data that pydantic validates. The model's fields decide how each key is read.

Rules
  * The key `db/port` is the field `db.port`. A key without a field is left out.
  * A value is JSON if its field can be a collection or a model, and it is such an array or object.
  * A field with a validator of the program may take other forms than its type does. It gets the keys below it as a
    dictionary. It gets JSON parsed or as text, whichever it accepts. If it accepts neither without the other fields,
    the converter tries both in the whole model.
  * A text keeps its bytes. All other values lose their final line end, which `echo` and editors add.
  * What the data does not say of a nested model comes from its field's default. So do the other entries of a
    dictionary whose entries are separate keys. One key never resets its neighbours.
"""

__lazy_modules__ = ["json"]

import json
import re
from collections.abc import Mapping
from contextlib import suppress
from copy import deepcopy
from datetime import timedelta
from typing import Final

from etcdkit.base.go.duration import parse_nanoseconds
from etcdkit.base.go.text import GoError
from etcdkit.client.models.shape import Field, Model, Shape, spell

# A key, or a folder, that gives its field no value.
NOTHING: Final = sentinel("NOTHING")
# Deeper folders stay in the last name, so that a key with thousands of slashes cannot exhaust the stack.
DEPTH_MAX: Final = 64
CLASH_TEXT: Final = "it has a value, and also keys below it"
NO_FOLDER_TEXT: Final = "Input should be one key, without keys below it"
BROKEN_JSON_TEXT: Final = 'Input should be valid JSON, with double quotes, such as ["a", "b"] or {"a": 1}'
# `[::1]:80` and `{name}` are ordinary texts, but this was meant as JSON.
_MEANT_AS_JSON: Final = re.compile(r"""\s*[\[{]\s*["']""")
_TEXT: Final = Shape({"type": "str"}, {})
_SECONDS: Final = re.compile(r"-?\d+(\.\d+)?")


class _ChangedDefault(Exception):
    """A second validation would change a value of a default. The argument is the name of its field."""


class Key:
    """A key, a folder of keys, or both. Its name has no prefix."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.value: bytes | None = None
        self.below: dict[str, Key] = {}


class Folder(dict[str, object]):
    """The data that comes from separate keys, unlike that of a JSON object."""


def nest(values: Mapping[str, bytes]) -> Key:
    root = Key("")
    for name, value in values.items():
        if name and not name.endswith("/"):  # some programs mark a folder with such a key
            key = root
            for part in name.split("/", maxsplit=DEPTH_MAX):
                key = key.below.setdefault(part, Key(f"{key.name}/{part}" if key is not root else part))
            key.value = value
    return root


class Reader:
    """For one conversion."""

    def __init__(self, chosen: Mapping[str, object] = frozendict()) -> None:
        """`chosen` has values that replace those of `other_forms`' keys."""
        self._chosen = chosen
        self.other_forms: dict[str, object] = {}  # of JSON that a validator may take instead: as text, or parsed
        self.problems: dict[str, str] = {}  # by the names of keys
        self.misspelled: dict[str, str] = {}  # keys without a field, and the name that was probably meant

    def read_fields(self, folder: Key, model: Model, default: object = None) -> Folder:
        """Return the fields that have keys. Those of `default` complete the nested ones."""
        data = Folder()
        for name, key in folder.below.items():
            field = model.by_name.get(name)
            if field is not None:
                found = self._read_key(key, field.shape, _find_default(field, default))
            elif model.extras is not None:
                found = self._read_key(key, model.extras, None)
            else:
                self._note_if_misspelled(key, name, model)
                continue
            if found is not NOTHING:
                data[name] = found
        return data

    def _read_key(self, key: Key, shape: Shape, default: object) -> object:
        try:
            return self._read_value_or_folder(key, shape, default)
        except _ChangedDefault as error:
            self.problems[key.name] = f"also write its field {error.args[0]!r}: a validator would change that default"
            return NOTHING

    def _read_value_or_folder(self, key: Key, shape: Shape, default: object) -> object:
        folder = self.read_folder(key, shape, default) if key.below else NOTHING
        if key.value is None:
            return folder
        if folder is not NOTHING:
            self.problems[key.name] = CLASH_TEXT
        try:
            text = key.value.decode()
        except UnicodeDecodeError:
            return key.value  # it fits only a field for bytes
        return self._read_text(key.name, text, shape, default)

    def read_folder(self, folder: Key, shape: Shape, default: object) -> object:
        if shape.values is not None:
            defaults = default if isinstance(default, Mapping) else {}
            # The name of a key is always a text, but those of a default can be numbers or the members of an Enum.
            data, own_names = Folder(defaults), {spell(name): name for name in defaults}
            for name, key in folder.below.items():
                own = own_names.get(name, name)
                if key.below and not (shape.values.models or shape.values.values):
                    self.problems[key.name] = NO_FOLDER_TEXT if key.value is None else CLASH_TEXT
                elif (found := self._read_key(key, shape.values, data.get(own))) is not NOTHING:
                    if own != name:
                        del data[own]
                    data[name] = found
            return data
        if shape.models:
            given = {name: (key.value or b"").decode(errors="replace").strip() for name, key in folder.below.items()}
            model = _choose_model(shape, given, default)
            default = default if isinstance(default, model.kind) else None
            data = self.read_fields(folder, model, default)
            return _complete(data, model, default) if data else NOTHING
        if shape.has_own_validator and (folder.value is None or shape.items is not None):
            return self._read_for_validator(folder, shape.items or _TEXT)
        # `hosts/0` was meant for the list, so the model must refuse it. `port/old` is a key without a field.
        return NOTHING if shape.items is None else Folder()

    def _read_for_validator(self, folder: Key, shape: Shape) -> Folder:
        """Return all keys of the folder, in their order. `shape` is that of its entries."""
        data = Folder()
        for name, key in sorted(folder.below.items()):
            if key.below and key.value is not None:
                self.problems[key.name] = CLASH_TEXT
            data[name] = self._read_for_validator(key, _TEXT) if key.below else self._read_key(key, shape, None)
        return data

    def _read_text(self, name: str, text: str, shape: Shape, default: object) -> object:
        value = self._read_by_type(name, text, shape, default)
        if shape.has_own_validator and text.lstrip().startswith(("[", "{")) and not shape.accepts(value):
            with suppress(ValueError, RecursionError):
                other = json.loads(text) if isinstance(value, str) else text
                if not shape.accepts(other):
                    if other is not text and not shape.is_text:  # the type decides which form is tried first
                        value, other = other, text
                    self.other_forms[name] = other
                    return deepcopy(self._chosen.get(name, value))  # a validator may change its argument
                if other is not text or not shape.accepts(break_json(text)):
                    return other
        return value

    def _read_by_type(self, name: str, text: str, shape: Shape, default: object) -> object:
        openings = ("[" if shape.items else "") + ("{" if shape.values or shape.models else "")
        if text.lstrip().startswith(tuple(openings)):
            try:
                return _read_json(json.loads(text), shape, default)
            except ValueError, RecursionError:
                if _MEANT_AS_JSON.match(text) and "any" not in shape.types:
                    self.problems[name] = BROKEN_JSON_TEXT
        return _read_scalar(text if shape.is_text else text.removesuffix("\n").removesuffix("\r"), shape)

    def _note_if_misspelled(self, key: Key, name: str, model: Model) -> None:
        for field in model.fields:
            if _simplify(name) in map(_simplify, (*field.names, field.attribute)):
                self.misspelled[key.name] = key.name.removesuffix(name) + field.names[0]


def break_json(text: str) -> str:
    """A validator that also takes the result does not parse JSON: it would only cut the text in pieces."""
    return text.rstrip()[:-1]


def _read_json(value: object, shape: Shape, default: object) -> object:
    if isinstance(value, str):
        return _read_scalar(value, shape)
    if isinstance(value, list) and shape.items is not None:
        return [_read_json(item, shape.items, None) for item in value]
    if isinstance(value, dict) and shape.values is not None:
        return {name: _read_json(item, shape.values, None) for name, item in value.items()}
    if isinstance(value, dict) and shape.models:
        model = _choose_model(shape, value, default)
        default = default if isinstance(default, model.kind) else None
        for name, field in model.by_name.items():
            if name in value:
                value[name] = _read_json(value[name], field.shape, _find_default(field, default))
        return _complete(value, model, default)
    return value


def _read_scalar(text: str, shape: Shape) -> object:
    """Convert what pydantic does not: choices that are no texts, and durations as etcd's flags have them."""
    if shape.is_text:
        return text
    for choice in shape.find_choice(text):
        return choice
    if "timedelta" in shape.types:
        with suppress(GoError, OverflowError):
            if not _SECONDS.fullmatch(text):
                return timedelta(microseconds=parse_nanoseconds(text) / 1000)
            if shape.types.isdisjoint(("int", "float")):
                return timedelta(seconds=float(text))
    return text


def _choose_model(shape: Shape, given: Mapping[str, object], default: object) -> Model:
    """Of a union, return the model whose tag fits; then that with most of the given fields; then the default's."""

    def rank(model: Model) -> tuple[bool, int, bool]:
        known = {name: model.by_name[name].shape for name in given if name in model.by_name}
        tags = [name for name, each in known.items() if each.types == {"literal"} and isinstance(given[name], str)]
        fits = all(known[name].find_choice(str(given[name])) for name in tags)
        return fits, len(known), isinstance(default, model.kind)

    return max(shape.models, key=rank)


def _complete[Data: dict[str, object]](data: Data, model: Model, default: object) -> Data:
    """Add the default's values. Those that the class would choose anyway stay out: pydantic does not validate them."""
    for field in model.fields:
        value = _find_value(field, default)
        if value is not NOTHING and data.keys().isdisjoint(field.names):
            is_tag = field.shape.types == {"literal"}  # a union needs it to choose the class
            if is_tag or not field.has_default or value != field.find_default():
                # pydantic has validated the values of its own classes once, and cannot be told to skip them.
                if hasattr(default, "__pydantic_validator__") and field.shape.changes(value):
                    raise _ChangedDefault(field.names[0])
                data[field.names[0]] = value
    return data


def _find_default(field: Field, default: object) -> object:
    """Return the field's value in the default of its model, or else the field's own default."""
    if not (field.shape.models or field.shape.values):
        return None
    value = _find_value(field, default)
    return field.find_default() if value is NOTHING else value


def _find_value(field: Field, instance: object) -> object:
    if isinstance(instance, dict):  # of a TypedDict
        return instance.get(field.attribute, NOTHING)
    return getattr(instance, field.attribute, NOTHING)


def _simplify(name: str) -> str:
    return name.casefold().replace("-", "").replace("_", "")
