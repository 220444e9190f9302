"""The table of methods agrees with the .proto files, and with the client's constants."""

import re
from pathlib import Path

import pytest

from etcdkit.client.rpc import method
from etcdkit.pb import rpc_table
from etcdkit.pb.rpc_table import BIDI_STREAM, INNER, OPEN, READ, RPC_BY_NAME, RPC_BY_PATH, SERVER_STREAM, RpcSpec

IN_PROTO_FILES = [spec for spec in RPC_BY_NAME.values() if spec.service != "Health"]


def test_it_has_the_methods_of_the_proto_files_with_their_streams():
    declared = {}
    for file in Path(rpc_table.__file__).parent.glob("*.proto"):
        for service, body in re.findall(r"^service (\w+) \{(.*?)^\}", file.read_text(), re.MULTILINE | re.DOTALL):
            for name, takes, gives in re.findall(r"rpc (\w+)\((stream )?\w+\) returns \((stream )?", body):
                declared[f"{service}/{name}"] = (bool(takes), bool(gives))

    assert declared == {
        spec.name: (spec.form == BIDI_STREAM, spec.form in (SERVER_STREAM, BIDI_STREAM)) for spec in IN_PROTO_FILES
    }


@pytest.mark.parametrize("spec", IN_PROTO_FILES, ids=lambda spec: spec.name)
def test_audited_fields_exist_and_are_no_secrets(spec):
    descriptor = spec.get_descriptor()
    for message, fields in zip((descriptor.input_type, descriptor.output_type), spec.audited.split(">"), strict=False):
        for field in fields.split():
            inner = message
            for name in field.rpartition("=")[2].split("."):
                assert name not in ("value", "password", "hashedPassword", "token")
                inner = inner.fields_by_name[name].message_type
            assert inner is None, "a whole message could hold a value"


def test_a_method_cannot_be_described_without_its_permission():
    with pytest.raises(TypeError, match="permission"):
        RpcSpec("KV/New", READ, retry=0)


def test_few_methods_need_no_user():
    unchecked = {spec.name for spec in RPC_BY_NAME.values() if spec.permission == OPEN}
    passed_on = {spec.service for spec in RPC_BY_NAME.values() if spec.permission == INNER}

    assert unchecked == {"Auth/Authenticate", "Health/Check", "Health/List", "Health/Watch"}
    assert passed_on == {"Lock", "Election"}


def test_the_client_expects_the_responses_of_the_proto_files():
    known = [each for each in vars(method).values() if isinstance(each, method.Method)]

    assert len(known) > 30
    for each in known:
        assert each.answer.DESCRIPTOR is RPC_BY_PATH[each.path].get_descriptor().output_type
