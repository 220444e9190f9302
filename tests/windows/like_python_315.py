"""Stand-ins for what etcdkit uses of Python 3.15. tools/test_windows.sh installs this file as `sitecustomize` of 3.14.

Delete it when those tests run on 3.15. The keyword `lazy` can then replace each `__lazy_modules__`.
"""

import builtins
import sys
from importlib import import_module
from types import SimpleNamespace

import_at_once = builtins.__import__


class Sentinel:
    def __init__(self, name):
        self.name = name

    def __repr__(self):
        return self.name


class Deferred:
    """A name whose import has failed. Each use tries again, and raises what a lazy import would raise."""

    def __init__(self, module, name):
        self._module, self._name = module, name

    def __call__(self, *arguments, **options):
        return self._resolve()(*arguments, **options)

    def __getattr__(self, attribute):
        return getattr(self._resolve(), attribute)

    def _resolve(self):
        if self._name is None:
            import_module(self._module)
            return import_module(self._module.partition(".")[0])
        return getattr(import_at_once(self._module, fromlist=[self._name]), self._name)


def import_or_defer(name, globals=None, locals=None, fromlist=(), level=0):
    """3.14 ignores `__lazy_modules__`, so it also imports what needs POSIX or an extra."""
    if locals is not globals or name not in (globals or {}).get("__lazy_modules__", ()):
        return import_at_once(name, globals, locals, fromlist, level)
    try:
        module = import_at_once(name, globals, locals, fromlist, level)
    except ImportError, AssertionError:  # a module for POSIX may assert its platform
        module = None
    if not fromlist:
        return module or Deferred(name, None)
    return SimpleNamespace({each: getattr(module, each, Deferred(name, each)) for each in fromlist})


builtins.__import__ = import_or_defer
builtins.frozendict = dict
builtins.sentinel = Sentinel
sys.set_lazy_imports = lambda mode: None
