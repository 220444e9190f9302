"""Keys become a model, and no error shows a value."""

import traceback
from dataclasses import dataclass, field, make_dataclass
from datetime import timedelta
from enum import Enum
from pathlib import Path
from typing import Annotated, Any, Literal
from uuid import UUID

import pydantic
import pytest
from pydantic_core import PydanticCustomError

from etcdkit import InvalidSettings
from etcdkit.client.models import Converter

SECRET = "hunter2"


class Mode(Enum):
    FAST = "fast"


@dataclass
class Database:
    port: int
    hosts: list[str] = field(default_factory=list)


@dataclass
class Config:
    db: Database
    mode: Mode = Mode.FAST
    is_on: bool = False
    pause: timedelta = timedelta()
    folder: Path = Path()
    template: str = ""
    token: bytes = b""
    limits: dict[str, int] | None = None


class Postgres(pydantic.BaseModel):
    kind: Literal["postgres"]
    port: int


class Sqlite(pydantic.BaseModel):
    kind: Literal["sqlite"]


def refuse(text):
    if text.startswith("value"):
        raise ValueError(text)
    if text.startswith("custom"):
        raise PydanticCustomError("unknown_word", text)
    raise KeyError(text)


class Strict(pydantic.BaseModel, strict=True, extra="forbid"):
    count: Annotated[int, pydantic.Field(gt=0)] = 1
    id: UUID | None = None
    store: Annotated[Postgres | Sqlite, pydantic.Field(discriminator="kind")] | None = None
    word: Annotated[str, pydantic.AfterValidator(refuse)] = ""


def convert(model, values):
    encoded = {name: text if isinstance(text, bytes) else text.encode() for name, text in values.items()}
    return Converter(model, "config/").convert(encoded)


def test_text_gets_the_type_of_its_field():
    values = {"db/port": "5432\n", "db/hosts": ' ["a", "b"]', "db/": "", "mode": "fast", "is_on": "yes"}
    values |= {"pause": "PT1M", "folder": "/srv", "template": '{"a": 1}', "token": b"\xff", "limits/a": "3"}
    expected = Config(
        Database(5432, ["a", "b"]), Mode.FAST, True, timedelta(minutes=1), Path("/srv"), '{"a": 1}', b"\xff", {"a": 3}
    )
    assert convert(Config, {**values, "of/a/later/release": "x"}) == expected


def test_a_nested_model_can_be_one_key():
    assert convert(Config, {"db": '{"port": 1}', "limits": '{"a": 2}'}) == Config(Database(1), limits={"a": 2})


def test_a_strict_model_takes_text():
    assert convert(Strict, {"count": "7"}).count == 7


@pytest.mark.parametrize(
    ("model", "values", "message"),
    [
        (Config, {}, "'config/db': Field required"),
        (Config, {"db/hosts": "[]"}, "'config/db/port': Field required"),
        (Config, {"db/port": SECRET}, "'config/db/port': Input should be a valid integer"),
        (Config, {"db/port": "true"}, "'config/db/port': Input should be a valid integer"),
        (Config, {"db/port": "1", "db/hosts": f'["{SECRET}'}, "'config/db/hosts': Input should be a valid list"),
        (Config, {"db/port": "1", "db/hosts": "[" * 100_000}, "'config/db/hosts'"),
        (Config, {"db/port": "1", "limits": f'{{"{SECRET}": "x"}}'}, "'config/limits': Input should be a valid"),
        (Config, {"db/port": "1", "template": b"\xff" + SECRET.encode()}, "'config/template'"),
        (Config, {"db/port": "1", "db": SECRET}, "'config/db': it has a value, and also keys below it"),
        (Strict, {"count": "0"}, "'config/count': Input should be greater than 0"),
        (Strict, {"cuont": SECRET}, "'config/cuont': Extra inputs are not permitted"),
        (Strict, {"id": SECRET}, r"'config/id': the model refuses it \(uuid_parsing\)"),
        (Strict, {"store/kind": SECRET}, r"'config/store': the model refuses it \(union_tag_invalid\)"),
        (Strict, {"store/kind": "postgres", "store/port": SECRET}, "'config/store/port'"),
        (Strict, {"word": f"value {SECRET}"}, r"'config/word': the model refuses it \(value_error\)"),
        (Strict, {"word": f"custom {SECRET}"}, r"'config/word': the model refuses it \(unknown_word\)"),
        (Strict, {"word": SECRET}, "'config/': the model has raised KeyError"),
        (Strict, {f"k{number}": "" for number in range(1000)}, "; and 995 more$"),
    ],
    ids=lambda each: each[:30] if isinstance(each, str) else "",
)
def test_an_error_names_the_key_and_hides_the_value(model, values, message):
    with pytest.raises(InvalidSettings, match=message) as raised:
        convert(model, values)
    assert SECRET not in "".join(traceback.format_exception_only(raised.value))
    assert raised.value.__context__ is None


@pytest.mark.parametrize("model", [dict, Database(1), "Config"])
def test_the_model_is_a_class_with_fields(model):
    with pytest.raises(TypeError, match="a dataclass"):
        Converter(model, "config/")


def test_a_key_with_keys_below_it_is_ignored_without_a_field():
    values = dict.fromkeys(["db/port", "notes", "notes/today", "notes/old/a", "db/x", "db/x/y"], b"1")

    assert Converter(Config, "config/").convert(values) == Config(Database(1))


@pytest.mark.parametrize(
    "model",
    [
        make_dataclass("Loose", [("db", Any)], slots=True),
        make_dataclass("Table", [("db", dict[str, Any])]),
        make_dataclass("Texts", [("db", dict[str, str])]),
        pydantic.create_model("Open", __config__=pydantic.ConfigDict(extra="allow")),
    ],
)
def test_a_key_with_keys_below_it_fits_no_field(model):
    with pytest.raises(InvalidSettings, match="'config/db/x': it has a value, and also keys below it"):
        Converter(model, "config/").convert({"db/x": b"1", "db/x/y": b"2"})
