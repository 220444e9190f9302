"""Keys become a model, and no error shows a value."""

import json
import traceback
from dataclasses import dataclass, field, make_dataclass
from datetime import timedelta
from enum import Enum
from pathlib import Path
from typing import Annotated, Any, Literal, NamedTuple, TypedDict
from uuid import UUID

import pydantic
import pytest
from pydantic_core import PydanticCustomError
from pydantic_settings import BaseSettings

from etcdkit import InvalidSettings
from etcdkit.client.models.converter import Converter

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
    code: Annotated[str, pydantic.Field(pattern=r"^\w+$")] = "a"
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
        (Config, {"db/port": "1", "db/hosts": f'["{SECRET}'}, "'config/db/hosts': Input should be valid JSON"),
        (Config, {"db/port": "1", "db/hosts": f"a,{SECRET}"}, "'config/db/hosts': .* one key with a JSON array"),
        (Config, {"db/port": "1", "db/hosts/0": SECRET}, "'config/db/hosts': .* one key with a JSON array"),
        (Config, {"db/port": "1", "limits/a/b": SECRET}, "'config/limits/a': Input should be one key"),
        (Config, {"db": SECRET}, "'config/db': Input should be a JSON object"),
        (Config, {"db/port": "1", "pause": SECRET}, "'config/pause': Input should be a duration, such as 30s"),
        (Config, {"db/port": "1", "pause": "9" * 400}, "'config/pause': Input should be a duration"),
        (Config, {"db/port": "1", "is_on": SECRET}, "'config/is_on': Input should be true or false"),
        (Config, {"db/port": "1", "mode": SECRET}, "'config/mode': Input should be 'fast'"),
        (Config, {"db/port": "1", "db/hosts": "[" * 100_000}, "'config/db/hosts'"),
        (Config, {"db/port": "1", "limits": f'{{"{SECRET}": "x"}}'}, "'config/limits': Input should be a valid"),
        (Config, {"db/port": "1", "template": b"\xff" + SECRET.encode()}, "'config/template'"),
        (Config, {"db/port": "1", "db": SECRET}, "'config/db': it has a value, and also keys below it"),
        (Strict, {"count": "0"}, "'config/count': Input should be greater than 0"),
        (Strict, {"code": f"{SECRET}\n"}, r"'config/code': .* pattern .*the value ends with a line break"),
        (Strict, {"id": SECRET}, "'config/id': Input should be a valid UUID$"),
        (Strict, {"store/kind": SECRET}, "'config/store': its field 'kind' should be one of 'postgres', 'sqlite'"),
        (Strict, {"store/kind": "postgres", "store/port": SECRET}, "'config/store/port'"),
        (Strict, {"word": f"value {SECRET}"}, "'config/word': a validator of the model refuses it"),
        (Strict, {"word": f"custom {SECRET}"}, r"'config/word': the model refuses it \(unknown_word\)"),
        (Strict, {"word": SECRET, "count": "2"}, "'config/word': the model has raised KeyError"),
        (Config, {"db/port": "1"} | {f"limits/k{number}": "" for number in range(1000)}, "; and 995 more$"),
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


def read(kind, text):
    return convert(make_dataclass("One", [("field", kind)]), {"field": text}).field


def split_commas(value):
    return value.split(",") if isinstance(value, str) else value


Commas = Annotated[list[str], pydantic.BeforeValidator(split_commas)]
Entries = Annotated[list[int], pydantic.BeforeValidator(lambda entries: list(entries.values()))]
Unchecked = Annotated[object, pydantic.PlainValidator(lambda data: data)]
Pause = Annotated[timedelta, pydantic.PlainValidator(lambda data: timedelta(minutes=int(data["minutes"])))]
Level = Enum("Level", "LOW HIGH")


@pytest.mark.parametrize(
    ("kind", "text", "expected"),
    [
        (bool, "true\n", True),
        (bool, "off\r\n", False),
        (Literal["info", "debug"], "info\n", "info"),
        (Path, "/srv\n", Path("/srv")),
        (str, "a\n", "a\n"),
        (str, '["a"]', '["a"]'),
        (bytes, "a\r\n", b"a\r\n"),
        (pydantic.SecretStr, "a\n", pydantic.SecretStr("a\n")),
        (timedelta, "30s\n", timedelta(seconds=30)),
        (timedelta, "30", timedelta(seconds=30)),
        (timedelta | None, "0.5", timedelta(seconds=0.5)),
        (timedelta, "1h30m", timedelta(minutes=90)),
        (timedelta, "PT30S", timedelta(seconds=30)),
        (int | timedelta, "30", 30),
        (list[timedelta], '["1m", 2]', [timedelta(minutes=1), timedelta(seconds=2)]),
        (Literal[1, 3], "3", 3),
        (Literal[1, "1"], "1", "1"),
        (Literal[True, "auto"], "true", True),
        (Level, "2", Level.HIGH),
        (list[str] | str, '["a", "b"]\n', ["a", "b"]),
        (str | list[str], "[::1]:80", "[::1]:80"),
        (str | list[str], '{"a": 1}', '{"a": 1}'),
        (Commas, '["a", "b"]', ["a", "b"]),
        (Commas, "a,b\n", ["a", "b"]),
        (tuple[int, str], '[1, "a"]', (1, "a")),
        (tuple[()], "[]", ()),
        (Pause, '{"minutes": 2}', timedelta(minutes=2)),
        (Unchecked, '{"a": 1}', '{"a": 1}'),
        (Entries, '{"a": 1}', [1]),
        (Annotated[list[int], pydantic.BeforeValidator(json.loads)], "[1]", [1]),
        (frozenset[int], "[1]", frozenset([1])),
        (Any, '{"a": ["30s"]}', {"a": ["30s"]}),
        (Any, "['a']", "['a']"),
        (pydantic.Json[list[int]], "[1]", [1]),
    ],
)
def test_a_value_is_read_as_people_type_it(kind, text, expected):
    value = read(kind, text)
    assert value == expected and type(value) is type(expected)


@pytest.mark.parametrize(
    ("kind", "values", "expected"),
    [
        (Entries, {"field/b": "2\n", "field/a": "1"}, [1, 2]),
        (Pause, {"field/minutes": "2"}, timedelta(minutes=2)),
        (Unchecked, {"field/a/b": "[1]", "field/c": "2"}, {"a": {"b": "[1]"}, "c": "2"}),
        (Annotated[int, pydantic.BeforeValidator(int)], {"field": "1", "field/old": "2"}, 1),
        (pydantic.AnyUrl | None, {"field/old": "2"}, None),
    ],
)
def test_a_validator_of_the_program_gets_the_keys_below_its_field(kind, values, expected):
    assert convert(pydantic.create_model("One", field=(kind, None)), values).field == expected


def test_a_text_stays_a_text_if_its_validator_needs_another_field():
    class Message(pydantic.BaseModel):
        host: str = "a"
        body: Annotated[str, pydantic.BeforeValidator(lambda text, info: text.replace("HOST", info.data["host"]))]

    assert convert(Message, {"body": '{"from": "HOST"}'}).body == '{"from": "a"}'


def parse_scaled(text, info):
    return [number * info.data["factor"] for number in json.loads(text)]


def scale(numbers, info):
    return [int(number) * info.data["factor"] for number in numbers]


def split_suffixed(value, info):
    suffix = str(info.data["factor"])
    return [item + suffix for item in (value.split(",") if isinstance(value, str) else value)]


class Scaled(pydantic.BaseModel):
    factor: int = 10
    plain_text: Annotated[list[int], pydantic.PlainValidator(parse_scaled)] = []
    plain_parsed: Annotated[list[int], pydantic.PlainValidator(scale)] = []
    before_text: Annotated[list[int], pydantic.BeforeValidator(parse_scaled)] = []
    before_parsed: Annotated[list[int], pydantic.BeforeValidator(scale)] = []
    names: Annotated[list[str], pydantic.BeforeValidator(split_suffixed)] = []


SCALED = ["plain_text", "plain_parsed", "before_text", "before_parsed"]


@pytest.mark.parametrize("fields", [*([name] for name in SCALED), SCALED])
def test_a_validator_that_needs_another_field_gets_json_in_the_form_that_it_takes(fields):
    found = convert(Scaled, dict.fromkeys(fields, "[1, 2]"))

    assert [getattr(found, name) for name in fields] == [[10, 20]] * len(fields)


def test_a_validator_that_needs_another_field_and_takes_any_text_gets_the_json_of_another_type():
    def choose(value, info):
        name = str(info.data["factor"])
        return name in value if isinstance(value, list) else value == "true"

    class Switched(pydantic.BaseModel):
        factor: int = 10
        is_on: Annotated[bool, pydantic.BeforeValidator(choose)] = False

    assert convert(Switched, {"is_on": '["10", "20"]'}).is_on


def test_a_wrong_key_is_named_beside_a_validator_that_parses_json_and_needs_another_field():
    class WithPort(Scaled):
        port: int = 1

    with pytest.raises(InvalidSettings, match="port") as refusal:
        convert(WithPort, {"before_text": "[1]", "port": "x"})

    assert "before_text" not in str(refusal.value)


def test_a_validator_that_needs_another_field_does_not_split_json():
    assert convert(Scaled, {"names": '["a", "b"]'}).names == ["a10", "b10"]
    with pytest.raises(InvalidSettings, match="names"):
        convert(Scaled, {"names": '["a", 2]'})


def test_json_with_a_wrong_item_is_not_split_as_a_text():
    with pytest.raises(InvalidSettings, match="valid string"):
        read(Commas, '["a", 2]')


@pytest.mark.parametrize("kind", [list[str] | str, Commas])
def test_a_mistyped_list_does_not_pass_as_a_text(kind):
    with pytest.raises(InvalidSettings, match="valid JSON, with double quotes"):
        read(kind, "['a', 'b']")


@dataclass(frozen=True)
class Tls:
    is_on: bool = False
    name: str = ""


@dataclass(frozen=True)
class Replica:
    host: str = "localhost"
    port: int = 5432
    tls: Tls = Tls()


REPLICA = Replica("replica.example", tls=Tls(True, "db"))


@dataclass
class WithDefault:
    replica: Replica | None = REPLICA


class WithFactory(pydantic.BaseModel):
    replica: Replica = pydantic.Field(default_factory=lambda: REPLICA)


class WithVariables(BaseSettings, env_prefix="SHOP_", env_nested_delimiter="__"):
    replica: Replica = REPLICA
    max_connections: int = 5


@pytest.mark.parametrize("model", [WithDefault, WithFactory, WithVariables])
@pytest.mark.parametrize(
    ("values", "expected"),
    [
        ({"replica/port": "1"}, Replica("replica.example", 1, Tls(True, "db"))),
        ({"replica": '{"port": 1}'}, Replica("replica.example", 1, Tls(True, "db"))),
        ({"replica/tls/name": "x"}, Replica("replica.example", 5432, Tls(True, "x"))),
        ({"replica": '{"tls": {"name": "x"}}'}, Replica("replica.example", 5432, Tls(True, "x"))),
        ({"replica/host": "localhost"}, Replica("localhost", 5432, Tls(True, "db"))),
        ({"replica/unknown": "1", "unknown": "1", "_env_prefix": "X", "replica/port/old": "1"}, REPLICA),
    ],
)
def test_a_key_leaves_its_neighbours_as_they_were(model, values, expected):
    assert convert(model, values).replica == expected


def test_a_key_leaves_what_a_variable_has_set(monkeypatch):
    monkeypatch.setenv("SHOP_REPLICA__HOST", "other.example")
    monkeypatch.setenv("SHOP_MAX_CONNECTIONS", "6")

    settings = convert(WithVariables, {"replica/port": "1", "max_connections": "7"})

    assert (settings.replica.host, settings.replica.port, settings.max_connections) == ("other.example", 1, 7)


def test_a_key_leaves_the_other_entries_of_a_dictionary_but_json_replaces_them():
    class Quotas(pydantic.BaseModel):
        by_tier: dict[int, int] = {1: 10, 2: 20}

    assert convert(Quotas, {"by_tier/2": "5"}).by_tier == {1: 10, 2: 5}
    assert convert(Quotas, {"by_tier": '{"2": 5}'}).by_tier == {2: 5}


Tier = Enum("Tier", {"FREE": "free", "PAID": "paid"})


@pytest.mark.parametrize(
    ("name", "text", "other"), [(Tier.FREE, "free", Tier.PAID), (b"a", "a", b"b"), (True, "true", False)]
)
def test_the_default_of_a_dictionary_may_have_names_that_are_no_texts(name, text, other):
    model = pydantic.create_model("Routes", to=(dict[type(name), Replica], {name: REPLICA, other: REPLICA}))

    assert convert(model, {f"to/{text}/port": "1"}).to == {name: Replica(REPLICA.host, 1, REPLICA.tls), other: REPLICA}
    with pytest.raises(InvalidSettings, match=f"'config/to/{text}/port'"):
        convert(model, {f"to/{text}/port": "x"})


@pytest.mark.parametrize("base", [pydantic.BaseModel, BaseSettings])
def test_a_default_that_cannot_be_made_matters_only_without_keys(base, monkeypatch):
    class Login(BaseSettings, env_prefix="LOGIN_"):
        user: str
        password: str

    class Service(base):
        login: Login = pydantic.Field(default_factory=Login)

    monkeypatch.setenv("LOGIN_PASSWORD", SECRET)
    assert convert(Service, {"login/user": "anna"}).login == Login(user="anna")
    with pytest.raises(InvalidSettings) as raised:
        convert(Service, {})
    assert SECRET not in str(raised.value)


@pytest.mark.parametrize("values", [{"peer/port": "2"}, {"peer": '{"port": 2}'}, {"peer": '["b", 2]'}])
def test_a_named_tuple_is_a_nested_model_or_an_array(values):
    class Address(NamedTuple):
        host: str = "a"
        port: int = 1

    model = pydantic.create_model("Service", peer=(Address, Address("b")))
    assert convert(model, values).peer == Address("b", 2)


def test_the_default_of_a_union_completes_only_its_own_class():
    class Service(pydantic.BaseModel):
        store: Postgres | Sqlite = pydantic.Field(Postgres(kind="postgres", port=1), discriminator="kind")

    assert convert(Service, {"store/port": "2"}).store == Postgres(kind="postgres", port=2)
    assert convert(Service, {"store/kind": "sqlite\n", "store/port": "2"}).store == Sqlite(kind="sqlite")


def test_aliases_typed_dictionaries_and_recursive_models():
    class Window(TypedDict):
        low: int
        high: int

    class Tree(pydantic.BaseModel):
        size: int = pydantic.Field(0, validation_alias=pydantic.AliasChoices("max-size", "maxSize"))
        first: int = pydantic.Field(0, validation_alias=pydantic.AliasPath("numbers", 0))
        window: Window = {"low": 1, "high": 2}
        left: Tree | None = None

    tree = convert(Tree, {"left/left/maxSize": "3", "numbers": "[4]", "window/high": "5"})
    assert (tree.left.left.size, tree.first, tree.window) == (3, 4, {"low": 1, "high": 5})
    assert convert(pydantic.RootModel[dict[str, int]], {"a": "1"}).root == {"a": 1}


@pytest.mark.parametrize("name", ["cuont", "count/old", "\udcff", "a/" * 10_000 + "a"], ids=range(4))
def test_a_key_without_a_field_stops_no_model(name):
    assert convert(Strict, {"count": "2", name: "x"}) == Strict(count=2)
    assert convert(Config, {"db": '{"port": 1}', f"db/{name}": "x"}) == Config(Database(1))


def test_a_key_that_differs_only_in_case_or_hyphens_is_named_once(caplog):
    converter = Converter(WithVariables, "config/")
    for _ in range(2):
        assert converter.convert({"max-connections": b"1", "replica/HOST": b"a", "notes": b""}) == WithVariables()

    assert caplog.messages == [
        f"'config/{key}' is ignored, because the model has no such field. Did you mean 'config/{field}'?"
        for key, field in [("max-connections", "max_connections"), ("replica/HOST", "replica/host")]
    ]


def test_a_default_is_not_converted_twice():
    class Pause(pydantic.BaseModel):
        milliseconds: Annotated[int, pydantic.AfterValidator(lambda seconds: 1000 * seconds)] = 0
        name: Annotated[str, pydantic.AfterValidator(str.lower)] = ""
        count: int = 1

    class Service(pydantic.BaseModel):
        pause: Pause = Pause(milliseconds=5, name="A")

    for values in ({"pause/count": "2"}, {"pause": '{"count": 2}'}):
        with pytest.raises(InvalidSettings, match="'config/pause': also write its field 'milliseconds'"):
            convert(Service, values)
    pause = convert(Service, {"pause/milliseconds": "5"}).pause
    assert (pause.milliseconds, pause.name) == (5000, "a")
