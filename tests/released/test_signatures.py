"""Editors, `help` and mocks evaluate annotations, so a public one cannot name what only type checkers import."""

import inspect
from importlib import import_module

from tests.released.documented_names import PUBLIC, RETURNED, SERVICES, expand


def list_public():
    for module_name, listed in PUBLIC.items():
        module = import_module(module_name)
        for name in expand(module, listed):
            yield (value := getattr(module, name))
            if ".client" in module_name and name.endswith("Client"):
                client = value(["127.0.0.1:1"])  # it dials only for a call
                yield from (type(getattr(client, service)) for service in SERVICES)
    for place in RETURNED.values():
        module_name, _, name = place.partition(":")
        yield getattr(import_module(module_name), name)


def list_functions(value):
    if not inspect.isclass(value):
        return [value]
    members = [member for name, member in inspect.getmembers_static(value) if name[0] != "_" or name[-1] == "_"]
    return [
        getattr(one, "fget", None) or getattr(one, "func", None) or getattr(one, "__func__", one) for one in members
    ]


def test_each_public_signature_can_be_evaluated():
    functions = {one for value in list_public() for one in list_functions(value) if inspect.isfunction(one)}
    broken = []
    for function in functions:
        try:
            inspect.signature(function)
        except (NameError, AttributeError, TypeError) as error:
            broken.append(f"{function.__module__}.{function.__qualname__}: {error}")

    assert len(functions) > 500
    assert sorted(broken) == []
