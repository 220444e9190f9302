"""What is compiled: everything else about the package stands in pyproject.toml.

    transport/http2/_nghttp2.pyx   by Cython: the binding to libnghttp2
    tools/compiled.toml            by mypyc, from the .py files as they are; with ETCDKIT_PURE=1 these run instead

On Windows, and without a compiler or libnghttp2, pip builds neither: HTTP/2 then runs on h2, which is slower.
ETCDKIT_NO_EXTENSIONS=1 forces that. tools/setup.sh sets it, and compiles in a step of its own, which keeps its results.

A put makes about 200 Python calls, with no single hot spot. mypyc halves their CPU time; Cython's pure mode would keep
the costly attribute lookups. Each module is a separate C file, for fast rebuilds, and -O1 compiles faster than -O2 and
is almost as fast. The price: builds take longer, and need a pinned mypy. Compiled modules cannot be debugged or
profiled, and in log lines, `caller` and `where` name the nearest uncompiled function.

This file is also the build backend: that of setuptools, except that it asks only for the compilers that will run.
"""

import os
import shlex
import shutil
import subprocess
import sys
import sysconfig
import tomllib
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from setuptools import Extension, build_meta, setup
from setuptools.command.build_ext import build_ext

# pip also runs this file to read the metadata and to pack the sources. These need no extensions, which take a minute.
BUILDING = {"build", "build_ext", "bdist_wheel", "editable_wheel", "develop", "install"}
# Each header that is needed, and Debian's package for it; stdlib.h stands for the C library.
HEADERS = {"stdlib.h": "libc6-dev", "Python.h": "python3-dev", "nghttp2/nghttp2.h": "libnghttp2-dev"}
# The binding needs this function. It came with 1.61, and distributions have added it to older versions.
NGHTTP2_PROBE = "#include <nghttp2/nghttp2.h>\nvoid *probe = nghttp2_option_set_max_continuations;\n"
WHEEL_FOLDER = Path("build/wheel")
# The compiler of macOS does not look where Homebrew (on Apple silicon and on Intel) and MacPorts install.
MACOS_PREFIXES = [os.environ.get("HOMEBREW_PREFIX") or "/opt/homebrew", "/usr/local", "/opt/local"]


def nghttp2_folders(name: str) -> list[str]:
    """Return the folder `include` or `lib` of libnghttp2, if the compiler must be told."""
    for prefix in MACOS_PREFIXES if sys.platform == "darwin" else []:
        if Path(prefix, "include/nghttp2/nghttp2.h").exists():
            return [f"{prefix}/{name}"]
    return []


def find_missing_packages() -> list[str]:
    """Return what this machine lacks to compile."""
    words = [os.environ.get("CC") or sysconfig.get_config_var("CC") or "cc", os.environ.get("CPPFLAGS", "")]
    words += [f"-I{shlex.quote(folder)}" for folder in [sysconfig.get_path("include"), *nghttp2_folders("include")]]
    words += [os.environ.get("CFLAGS", ""), "-fsyntax-only -x c -"]

    def finds(code: str) -> bool:
        try:
            return not subprocess.run(shlex.split(" ".join(words)), input=code.encode(), capture_output=True).returncode
        except OSError:
            return False

    if not finds(""):
        return ["gcc", *HEADERS.values()]
    missing = [package for header, package in HEADERS.items() if not finds(f"#include <{header}>\n")]
    return missing or ([] if finds(NGHTTP2_PROBE) else ["libnghttp2-dev (1.61 or later)"])


def wants_extensions() -> bool:
    return not os.environ.get("ETCDKIT_NO_EXTENSIONS") and sys.platform != "win32"


def wants_mypyc() -> bool:
    return (os.environ.get("ETCDKIT_PURE") or "0") == "0"


def get_requires_for_build_wheel(config_settings: object = None) -> list[str]:
    """Return the packages that the installer adds to the build's environment."""
    if not wants_extensions() or find_missing_packages():
        return []
    groups: dict[str, list[str]] = tomllib.loads(Path("pyproject.toml").read_text())["dependency-groups"]
    return groups["cython"] + (groups["mypyc"] if wants_mypyc() else [])


def should_compile() -> bool:
    """Return whether to build the extensions. Exit if `build_ext` asks for them, and they cannot be built."""
    if not BUILDING.intersection(sys.argv) or not wants_extensions():
        return False
    if missing := find_missing_packages():
        reason = f"etcdkit's server cannot be compiled: this machine lacks (Debian's names) {' '.join(missing)}"
        if "build_ext" in sys.argv:
            sys.exit(reason)
        print(f"{reason}. Building without it: members run on h2, for tests only.", file=sys.stderr)
    return not missing


def make_extensions() -> list[Extension]:
    from Cython.Build import cythonize

    nghttp2 = Extension(
        "etcdkit.transport.http2._nghttp2",
        ["src/etcdkit/transport/http2/_nghttp2.pyx"],
        libraries=["nghttp2"],
        include_dirs=nghttp2_folders("include"),
        library_dirs=nghttp2_folders("lib"),
        # CFLAGS replaces Python's own flags, and may lack a level. Debug information would slow down the build.
        extra_compile_args=[] if "-O" in os.environ.get("CFLAGS", "") else ["-O2", "-g0"],
    )
    extensions: list[Extension] = cythonize([nghttp2], language_level=3)
    if not wants_mypyc():
        return extensions

    from mypyc.build import mypycify

    print("translating the hot modules to C", flush=True)
    groups = tomllib.loads(Path("tools/compiled.toml").read_text())
    compiled: list[Extension] = mypycify(
        ["--config-file=tools/mypyc.ini", *[path for group in groups.values() for path in group]],
        opt_level="1",
        debug_level="0",
        multi_file=True,
        separate=[(group, f"etcdkit.{name}") for name, group in groups.items()],
    )
    mend_throw(Path("build/misc_ops.c"))
    for extension in compiled:
        extension.include_dirs.append("build/etcdkit")  # where mypyc puts the headers of the groups
        # The headers define variables, which all files of a group must share. Hidden functions are called directly.
        extension.extra_compile_args = [*extension.extra_compile_args, "-fcommon", "-fvisibility=hidden"]
    return extensions + compiled


def mend_throw(runtime: Path) -> None:
    """Let this file of mypyc's runtime call `throw()` with one argument. Python has deprecated the form with three.

    A compiled `await` or `yield from` passes each exception on with it. In a program that embeds a member, that would
    warn; with `-W error`, the warning would replace the exception.
    """
    deprecated = "PyObject_CallFunctionObjArgs(_m, type, value, traceback, NULL)"
    text = runtime.read_text(encoding="utf-8")
    assert text.count(deprecated) == 1, "mypyc has changed: see whether it still needs this"
    runtime.write_text(text.replace(deprecated, "PyObject_CallOneArg(_m, value)"), encoding="utf-8")


def prepare_build_folder() -> str:
    """Empty it for a wheel, which gets all its files: Python prefers an old compiled module to the new source."""
    if "bdist_wheel" not in sys.argv:
        return "build"
    if WHEEL_FOLDER.exists():
        shutil.rmtree(WHEEL_FOLDER)
    return str(WHEEL_FOLDER)


class BuildChanged(build_ext):
    """Compiles only the C files that have changed, on all cores. Setuptools would compile all files of an extension."""

    def build_extensions(self) -> None:
        owners = {source: extension for extension in self.extensions for source in extension.sources}
        due = [source for source, extension in owners.items() if self.is_due(source, extension)]
        due.sort(key=os.path.getsize, reverse=True)
        total, done, shown = sum(map(os.path.getsize, due)), 0, 0
        with ThreadPoolExecutor(os.cpu_count()) as pool:
            for size in pool.map(self.compile, due, [owners[source] for source in due]):
                done += size
                if (tenths := 10 * done // total) > shown:
                    shown = tenths
                    print(f"compiled {done // 1000:,} of {total // 1000:,} kB of C", flush=True)
        for extension in self.extensions:
            objects = [self.object_of(source) for source in extension.sources]
            extension.sources, extension.extra_objects, extension.depends = [], objects, objects
        super().build_extensions()

    def object_of(self, source: str) -> str:
        return str(self.compiler.object_filenames([source], output_dir=self.build_temp)[0])

    def is_due(self, source: str, extension: Extension) -> bool:
        product = Path(self.object_of(source))
        built_at = product.stat().st_mtime if product.exists() and not self.force else 0.0
        return any(os.path.getmtime(path) > built_at for path in [source, *extension.depends])

    def compile(self, source: str, extension: Extension) -> int:
        """Return the size of the source, by which progress is measured."""
        self.compiler.compile(
            [source],
            output_dir=self.build_temp,
            macros=list(extension.define_macros),
            include_dirs=extension.include_dirs,
            extra_postargs=extension.extra_compile_args,
        )
        return os.path.getsize(source)


# The backend's other hooks. Those of setuptools run this file as a script.
get_requires_for_build_editable = get_requires_for_build_wheel
prepare_metadata_for_build_wheel = build_meta.prepare_metadata_for_build_wheel
prepare_metadata_for_build_editable = build_meta.prepare_metadata_for_build_editable
build_wheel = build_meta.build_wheel
build_editable = build_meta.build_editable
build_sdist = build_meta.build_sdist

if __name__ == "__main__":
    setup(
        ext_modules=make_extensions() if should_compile() else [],
        cmdclass={"build_ext": BuildChanged},
        options={"build": {"build_base": prepare_build_folder()}, "build_ext": {"parallel": os.cpu_count() or 1}},
    )
