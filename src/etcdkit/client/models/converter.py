"""Converts the keys below a prefix into an instance of a dataclass or a pydantic model. `reader.py` has the rules.

No error shows a value, or has a cause that does: a value may be a secret.
"""

from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import is_dataclass
from itertools import combinations
from typing import Final

from etcdkit.client.errors import InvalidSettings
from etcdkit.client.log import visible_logger
from etcdkit.client.models.reader import Folder, Key, Reader, break_json, nest
from etcdkit.client.models.shape import Shape, spell

PROBLEMS_SHOWN_MAX: Final = 5
# To find the key at which a validator raises, the model is validated once for each entry of a folder up to this size.
SEARCHED_ENTRIES_MAX: Final = 200
# Of so many keys whose validators need other fields, all combinations of text and JSON are tried. More get one form.
MIXED_FORMS_MAX: Final = 6


class Converter[Model]:
    """For one model and one prefix."""

    def __init__(self, model: type[Model], prefix: str) -> None:
        try:
            from pydantic import BaseModel, TypeAdapter  # it is an extra
        except ModuleNotFoundError:
            raise ModuleNotFoundError("client.settings needs pydantic: install etcdkit's extra `settings`") from None
        if not isinstance(model, type) or not (is_dataclass(model) or issubclass(model, BaseModel)):
            raise TypeError("the model must be a class: a dataclass, or a subclass of pydantic.BaseModel")
        self._adapter: TypeAdapter[Model] = TypeAdapter(model)
        self._adapter.rebuild()  # a model may put that off until its first use
        self._shape = Shape(self._adapter.core_schema, {})
        self._reads_variables = hasattr(model, "settings_customise_sources")  # a BaseSettings
        self._prefix = prefix
        self._misspelled: Mapping[str, str] = {}  # those of the last conversion: each is logged once

    def convert(self, values: Mapping[str, bytes]) -> Model:
        """Raise InvalidSettings. The names of the values are keys without the prefix."""
        from pydantic import ValidationError

        from etcdkit.client.models.problems import describe_all

        root, reader = nest(values), Reader()
        data = self._read(reader, root)
        self._warn_of(reader.misspelled)
        if reader.other_forms:
            reader = Reader(self._choose_forms(root, reader.other_forms))
            data = self._read(reader, root)
        try:
            model = self._validate(data)
        except ValidationError as error:
            problems = describe_all(error.errors(), data)
        except Exception as error:  # pydantic passes on what a validator raises, except a ValueError
            problems = {self._find_raising_key(data): f"the model has raised {type(error).__name__}"}
        else:
            if not reader.problems:
                return model
            problems = {}
        raise self._error(problems | reader.problems)  # outside of `except`, so that it has no context with a value

    def _choose_forms(self, root: Key, other_forms: Mapping[str, object]) -> Mapping[str, object]:
        """Return the other forms that the model's validators need; none if it takes the first ones, or neither."""
        mixed = range(1, len(other_forms)) if len(other_forms) <= MIXED_FORMS_MAX else ()
        for count in (0, len(other_forms), *mixed):  # validators are often all alike
            for chosen in map(dict, combinations(other_forms.items(), count)):
                if self._takes(root, chosen, other_forms):
                    texts = [(name, text) for name, text in chosen.items() if isinstance(text, str)]
                    broken = (chosen | {name: break_json(text)} for name, text in texts[:MIXED_FORMS_MAX])
                    if not any(self._takes(root, one, other_forms) for one in broken):
                        return chosen
        return {}

    def _takes(self, root: Key, chosen: Mapping[str, object], names: Iterable[str]) -> bool:
        """Return whether the model takes the keys `names` with these forms. Other keys may still be wrong."""
        from pydantic import ValidationError

        from etcdkit.client.models.problems import describe_all

        data = self._read(Reader(chosen), root)
        try:
            self._validate(data)
        except ValidationError as error:
            return describe_all(error.errors(), data).keys().isdisjoint(names)
        except Exception:
            return False
        return True

    def _read(self, reader: Reader, root: Key) -> Folder:
        if not self._shape.models:  # a RootModel of a dictionary
            found = reader.read_folder(root, self._shape, None)
            return found if isinstance(found, Folder) else Folder()
        model, default = self._shape.models[0], None
        if self._reads_variables:
            # Variables may set a part of a nested model. Then its default is what the model has without the keys.
            data = Reader().read_fields(root, model)
            required = (name for name in data if name in model.by_name and not model.by_name[name].has_default)
            with suppress(Exception):  # the validation of all keys reports it
                default = self._validate(Folder((name, data[name]) for name in required))
        return reader.read_fields(root, model, default)

    def _validate(self, data: Folder) -> Model:
        return self._adapter.validate_python(data, strict=False)  # all values are text

    def _find_raising_key(self, data: Folder) -> str:
        """Return the one key or folder without which no validator raises; the prefix itself if there is none."""
        parts: list[str] = []
        folder: object = data
        while isinstance(folder, Folder) and len(folder) <= SEARCHED_ENTRIES_MAX:
            suspects = [name for name in tuple(folder) if not self._raises_without(data, folder, name)]
            if len(suspects) != 1:
                break
            parts.append(spell(suspects[0]))
            folder = folder[suspects[0]]
        return "/".join(parts)

    def _raises_without(self, data: Folder, folder: Folder, name: str) -> bool:
        value = folder.pop(name)
        try:
            self._validate(data)
        except Exception as error:
            return not isinstance(error, ValueError)
        finally:
            folder[name] = value
        return False

    def _warn_of(self, misspelled: Mapping[str, str]) -> None:
        for name in sorted(misspelled.keys() - self._misspelled.keys()):
            text = "%r is ignored, because the model has no such field. Did you mean %r?"
            visible_logger("etcdkit.settings").warning(text, self._prefix + name, self._prefix + misspelled[name])
        self._misspelled = misspelled

    def _error(self, problems: Mapping[str, str]) -> InvalidSettings:
        lines = [f"{self._prefix + name!r}: {reason}" for name, reason in problems.items()]
        if len(lines) > PROBLEMS_SHOWN_MAX:
            lines[PROBLEMS_SHOWN_MAX:] = [f"and {len(lines) - PROBLEMS_SHOWN_MAX} more"]
        return InvalidSettings(f"invalid settings: {'; '.join(lines)}")
