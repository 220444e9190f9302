"""An installation without the libraries of a server: etcdctl works, the other programs say what to install."""

import json
import re
import subprocess
import sys
import tomllib
from collections.abc import Callable, Iterator
from importlib.metadata import packages_distributions
from pathlib import Path
from typing import Final

import google.protobuf
import pytest

import etcdkit
from etcdkit.embed.libraries import INSTALL, SERVER_LIBRARIES, advice_for
from tests.support.dashboard_data import kubernetes
from tests.support.harness import EtcdProcess, clean_environment, start_etcd
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS
from tests.support.reference import REPOSITORY

# Each group of commands that ends by itself.
COMMANDS: Final = """
put a 1
get a --write-out=json
put b 1 --ttl=100
ls
export
import keys.jsonl
txn
del a
lease grant 100
lock name true
compaction 2
alarm list
member list --write-out=table
endpoint status --write-out=fields
endpoint health
endpoint hashkv
defrag
snapshot save backup.db
role add reader
user add somebody:secret
auth status
completion bash
version
"""
COMMANDS_OF_API_2: Final = """
mkdir d
set d/k v
ls
member list
cluster-health
user list
"""
ON_FILES_OF_A_SERVER: Final = "snapshot status backup.db", "snapshot save --keep=1 backups"
# Imports all commands, and so those that do not end by themselves. A name that is printed needs more than protobuf.
IMPORT_ALL: Final = """
import importlib, pkgutil
from etcdkit.cli.etcdctl import command
for module in pkgutil.iter_modules(command.__path__, command.__name__ + "."):
    try:
        importlib.import_module(module.name)
    except ModuleNotFoundError:
        print(module.name.rpartition(".")[2])
"""

Run = Callable[..., subprocess.CompletedProcess[str]]


@pytest.fixture
def run(tmp_path: Path) -> Run:
    """Return what runs code, with words as its arguments, where protobuf is the only library."""
    libraries = tmp_path / "libraries"
    (libraries / "google").mkdir(parents=True)
    for name in ("protobuf", "_upb"):
        (libraries / "google" / name).symlink_to(Path(google.protobuf.__path__[0]).parent / name)
    (libraries / "etcdkit").symlink_to(etcdkit.__path__[0])

    def run_code(code: str, words: str = "", **variables: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            [sys.executable, "-S", "-c", code, *words.split()],
            env=clean_environment({"PYTHONPATH": str(libraries), **variables}),
            cwd=tmp_path,
            input="\n\n\n",  # an empty transaction
            capture_output=True,
            text=True,
            timeout=PATIENCE_SECONDS,
            check=False,
        )

    return run_code


@pytest.fixture
def member(tmp_path: Path) -> Iterator[EtcdProcess]:
    with start_etcd(tmp_path, binary=ours_binary("etcd")) as running:
        yield running


def test_the_extra_has_the_libraries_that_are_looked_for() -> None:
    project = tomllib.loads((REPOSITORY / "pyproject.toml").read_text())["project"]
    declared = {line.partition(">")[0].partition("[")[0] for line in project["optional-dependencies"]["server"]}
    installed = packages_distributions()
    assert {name.replace("_", "-") for library in SERVER_LIBRARIES for name in installed[library]} == declared
    assert [line.partition(">")[0] for line in project["dependencies"]] == ["protobuf", "h2", "hpack"]


@pytest.mark.parametrize("program", ["etcd", "etcdutl"])
def test_the_programs_of_a_server_say_what_to_install(run: Run, program: str) -> None:
    done = run(f"from etcdkit.cli.programs import {program}; {program}()", "--version")
    assert (done.returncode, done.stdout) == (1, "")
    assert re.fullmatch(rf"{program} needs the libraries of a server: run.* install .*\[server\]'\n", done.stderr)


@pytest.mark.parametrize("program", ["etcd", "etcdutl"])
def test_a_working_program_later_on_the_path_runs(run, tmp_path, program):
    client = f"#!{sys.executable} -S\nfrom etcdkit.cli.programs import {program}\n{program}()"
    scripts = {
        "client": client,
        "other-client": client,
        "shim": f'#!/bin/sh\nexec {tmp_path}/client/{program} "$@"',
        "broken": "#!/nonexistent",
        "full": '#!/bin/sh\necho full "$@"; exit 7',
    }
    for folder, script in scripts.items():
        (tmp_path / folder).mkdir()
        (tmp_path / folder / program).write_text(script)
        (tmp_path / folder / program).chmod(0o755)

    def start(*folders):
        path = ":".join(str(tmp_path / folder) for folder in folders)
        done = run("import os, sys; os.execv(sys.argv[1], sys.argv[1:])", f"client/{program} --version", PATH=path)
        return done.returncode, done.stdout, done.stderr.splitlines()[-1].partition(":")[0]

    advice = f"{program} needs the libraries of a server"
    notice = f"Running {tmp_path}/full/{program} instead. etcdkit's {advice}"
    assert start("client", "other-client", "client", "shim", "broken", "full") == (7, "full --version\n", notice)
    for folders in (("client", "other-client", "shim"), ("full", "client"), ("full",)):
        assert start(*folders) == (1, "", advice)

    (tmp_path / "libraries/lmdb.py").touch()  # an installation of a server that is only incomplete
    assert start("client", "full") == (1, "", advice)


def test_the_dashboard_shows_a_manifest_as_json(run):
    code = f"""
import asyncio
from etcdkit.api.dashboard.values import describe_values
print(asyncio.run(describe_values([{kubernetes("v1", "Namespace", "orders")!r}]))[0]["kubernetes"])
"""
    manifest = json.loads(run(code).stdout)
    assert (manifest["kind"], manifest["metadata"]["name"]) == ("Namespace", "orders")


def test_other_missing_modules_are_bugs() -> None:
    assert INSTALL in advice_for(ModuleNotFoundError(name="dns.resolver"))
    with pytest.raises(ModuleNotFoundError):
        advice_for(ModuleNotFoundError(name="etcdkit.nothing"))


def test_all_commands_can_be_imported_with_protobuf_alone(run: Run) -> None:
    done = run(IMPORT_ALL)
    assert (done.returncode, done.stdout) == (0, ""), done.stderr


@pytest.mark.slow
def test_etcdctl_works_with_protobuf_alone(run: Run, member: EtcdProcess, tmp_path: Path) -> None:
    (tmp_path / "keys.jsonl").write_text('{"key": "Yw==", "value": "MQ=="}\n')
    code = "from etcdkit.cli.etcdctl.main import main; raise SystemExit(main())"
    variables = {"ETCDCTL_ENDPOINTS": member.client_url}
    for words in COMMANDS.strip().splitlines():
        done = run(code, words, **variables)
        assert done.returncode == 0, f"{words}: {done.stderr}"
    for words in COMMANDS_OF_API_2.strip().splitlines():
        done = run(code, words, ETCDCTL_API="2", ETCDCTL_ENDPOINT=member.client_url)
        assert done.returncode == 0, f"{words}: {done.stderr}"
    for words in ON_FILES_OF_A_SERVER:
        done = run(code, words, **variables)
        assert (done.returncode, done.stdout) == (1, ""), words
        assert done.stderr.endswith(f"Error: this needs the libraries of a server: {INSTALL}\n")


def test_an_embedded_member_says_what_to_install(run: Run) -> None:
    last_line = run("from etcdkit import Etcd").stderr.splitlines()[-1]

    message = last_line.partition(". Site initialization is disabled")[0]  # Python adds this hint under -S
    assert re.fullmatch(r"ModuleNotFoundError: etcdkit.Etcd needs the libraries of a server: run.*\[server\]'", message)
