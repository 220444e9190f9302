"""Loads a script of `tools/`, to test the page that it generates."""

import importlib.util
import sys
from types import ModuleType

from tests.support.reference import REPOSITORY


def load_generator(name: str) -> ModuleType:
    specification = importlib.util.spec_from_file_location(name, REPOSITORY / "tools" / f"{name}.py")
    assert specification is not None and specification.loader is not None
    module = importlib.util.module_from_spec(specification)
    sys.modules[name] = module  # dataclasses look there
    specification.loader.exec_module(module)
    return module
