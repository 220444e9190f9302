"""What is compiled: everything else about the package stands in pyproject.toml.

    transport/http2/_nghttp2.pyx   by Cython, always: the binding to libnghttp2
    [tool.etcdkit.compiled]        by mypyc, from the .py files as they are; with ETCDKIT_PURE=1 these run instead

ETCDKIT_NO_EXTENSIONS=1 builds neither: tools/setup.sh does that in a step of its own, which keeps its results.
ETCDPY_PURE is another name for ETCDKIT_PURE. Why, and what it brings: docs/design.md.
"""

import os
import shlex
import subprocess
import sys
import sysconfig
import tomllib
from pathlib import Path

from setuptools import Extension, setup
from setuptools.command.build_ext import build_ext

# pip also runs this file to read the metadata and to pack the sources. These need no extensions, which take a minute.
BUILDING = {"build", "build_ext", "bdist_wheel", "editable_wheel", "develop", "install"}
# Each header that is needed, and Debian's package for it; stdlib.h stands for the C library.
HEADERS = {"stdlib.h": "libc6-dev", "Python.h": "python3-dev", "nghttp2/nghttp2.h": "libnghttp2-dev"}


def check_compiler() -> None:
    """End with one line that says what is missing to compile."""
    words = [os.environ.get("CC") or sysconfig.get_config_var("CC") or "cc", os.environ.get("CPPFLAGS", "")]
    words += [os.environ.get("CFLAGS", ""), f"-I{shlex.quote(sysconfig.get_path('include'))}", "-E -x c -"]

    def finds(code: str) -> bool:
        try:
            return not subprocess.run(shlex.split(" ".join(words)), input=code.encode(), capture_output=True).returncode
        except FileNotFoundError:
            return False

    missing = [package for header, package in HEADERS.items() if not finds(f"#include <{header}>\n")]
    if not finds(""):
        missing = ["gcc", *HEADERS.values()]
    if missing:
        sys.exit(f"etcdkit is compiled on this machine, which lacks (Debian's names): {' '.join(missing)}")


def make_extensions() -> list[Extension]:
    from Cython.Build import cythonize

    nghttp2 = Extension(
        "etcdkit.transport.http2._nghttp2",
        ["src/etcdkit/transport/http2/_nghttp2.pyx"],
        libraries=["nghttp2"],
        extra_compile_args=["-O2"],
    )
    extensions: list[Extension] = cythonize([nghttp2], language_level=3)
    if (os.environ.get("ETCDKIT_PURE") or os.environ.get("ETCDPY_PURE") or "0") != "0":
        return extensions

    from mypyc.build import mypycify

    print("translating the hot modules to C", flush=True)
    groups = tomllib.loads(Path("pyproject.toml").read_text())["tool"]["etcdkit"]["compiled"]
    return extensions + mypycify(
        ["--config-file=tools/mypyc.ini", *[path for group in groups.values() for path in group]],
        opt_level="2",
        debug_level="0",
        # One C file per group, so that two cores have something to do.
        separate=[(group, f"etcdkit.{name}") for name, group in groups.items()],
    )


class BuildWithProgress(build_ext):
    """Prints a line for each large extension. The others only load these, and take no time."""

    def build_extension(self, extension: Extension) -> None:
        product = Path(self.get_ext_fullpath(extension.name))
        built_at = product.stat().st_mtime if product.exists() else 0.0
        is_due = any(os.path.getmtime(path) > built_at for path in [*extension.sources, *extension.depends])
        kilobytes = sum(map(os.path.getsize, extension.sources)) // 1000
        is_shown = is_due and kilobytes > 100
        if is_shown:
            print(f"compiling {extension.name} ({kilobytes:,} kB of C)", flush=True)
        super().build_extension(extension)
        if is_shown:
            print(f"compiled {extension.name}", flush=True)


is_building = bool(BUILDING.intersection(sys.argv)) and not os.environ.get("ETCDKIT_NO_EXTENSIONS")
if is_building:
    check_compiler()
setup(
    ext_modules=make_extensions() if is_building else [],
    cmdclass={"build_ext": BuildWithProgress},
    options={"build_ext": {"parallel": os.cpu_count() or 1}},
)
