"""Forwards to `etcdkit.pb`. Its modules are the same objects here: protobuf accepts each definition only once."""

import sys
from importlib import import_module
from pkgutil import iter_modules

import etcdkit.pb
from etcdpy import _warn_moved

_warn_moved(__name__, "etcdkit.pb")

__path__: list[str] = []  # makes it a package, for `import etcdpy.pb.rpc_pb2`
for _module in iter_modules(etcdkit.pb.__path__):
    globals()[_module.name] = sys.modules[f"{__name__}.{_module.name}"] = import_module(f"etcdkit.pb.{_module.name}")
