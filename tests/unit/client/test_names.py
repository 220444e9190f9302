"""The names that `etcdkit` offers: all that a program needs for calls, annotations and `except`."""

import subprocess
import sys
from importlib import import_module

from setuptools.config.pyprojecttoml import read_configuration

import etcdkit
from etcdkit.base import errors as etcd_errors
from tests.support.reference import REPOSITORY
from tools.public_api import read_public
from tools.site_pages import public_names


def test_each_name_is_found_where_type_checkers_look_for_it() -> None:
    places = {name: module for module, _, name in (each.rpartition(".") for each in public_names("etcdkit"))}
    assert sorted(places) == sorted([*etcdkit.__all__, "Etcd", "Config"])
    assert all(getattr(etcdkit, name) is getattr(import_module(module), name) for name, module in places.items())


def test_each_declared_name_exists_and_is_in_the_reference():
    public = read_public()
    del public["etcdkit.pb"]
    assert "etcdkit.admin" in public
    for name, listed in public.items():
        module = import_module(name)
        offered = module.__all__ if "__all__" in listed else []
        assert [each for each in [*listed, *offered] if not hasattr(module, each)] == []
        assert set(offered) <= {each.rpartition(".")[2] for each in public_names(name)}


def test_all_errors_are_there() -> None:
    errors = {
        kind.__name__ for kind in vars(etcd_errors).values() if isinstance(kind, type) and issubclass(kind, Exception)
    }
    assert errors and errors <= set(etcdkit.__all__)


def test_the_package_alone_loads_nothing() -> None:
    code = "import sys, etcdkit; print(*[name for name in sys.modules if name.startswith('etcdkit')])"
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True)
    assert done.stdout.split() == ["etcdkit"]


def test_the_client_loads_no_library_that_only_a_rare_call_needs():
    code = "import sys; before = {*sys.modules}; from etcdkit import Client; print(*{*sys.modules} - before)"
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True)
    assert not {*done.stdout.split()} & {"asyncio", "hashlib", "json", "logging", "pathlib", "ssl"}


def test_the_version_is_that_of_the_package() -> None:
    """As a build finds it. The metadata of a checkout is that of its last installation."""
    assert etcdkit.__version__ == read_configuration(REPOSITORY / "pyproject.toml")["project"]["version"]
