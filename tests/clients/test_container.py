"""contrib's Containerfile, carried out without a container engine: what it copies, installs and starts.

One thing is left out: what mypyc compiles. It takes minutes, and `make dev` does it with the same setup.py.
"""

import json
import os
import pwd
import shutil
import subprocess
import sys
import sysconfig
import tempfile
import venv
from pathlib import Path
from typing import Final

import pytest

from benchmarks.postgresql import NAMESPACE, as_a_user
from tests.support.environments import QUICK_INSTALL
from tests.support.harness import clean_environment
from tests.support.hosts.containerfile import instructions
from tests.support.hosts.installed import loopback, started
from tests.support.patience import INSTALL_SECONDS, PATIENCE_SECONDS
from tests.support.reference import REPOSITORY

pytestmark = pytest.mark.slow(order=4)

SOURCE, PROGRAMS, STATE, LINKS = "/source", "/opt/etcdkit", "/var/lib/etcdkit", "/usr/local/bin"
LIBRARY: Final = "/usr/local/lib"  # has the standard library
USER: Final = "nobody"  # in place of the user that the image creates
# That user may still read the interpreter and the test's folder, wherever they lie.
KEEP_ACCESS: Final = (
    "setpriv",
    "--securebits=+no_setuid_fixup",
    "--inh-caps=+dac_override",
    "--ambient-caps=+dac_override",
)
# In place of the member: it tells what the image's `etcd` has decided.
REPORT: Final = """
import json, os, site, sys
def etcd():
    data_dir = os.environ.get("ETCD_DATA_DIR") or os.environ.get("ETCDKIT_DEFAULT_DATA_DIR")
    print(json.dumps([os.getuid(), data_dir and os.path.abspath(data_dir), sys.argv[1:]]))
site.addsitedir(PACKAGES)
sys.modules["etcdkit.cli.programs"] = sys.modules[__name__]
"""


def here(text: str, folder: Path) -> str:
    """Put the image's paths below a folder."""
    text = text.replace('sysconfig.get_path("stdlib")', f'"{LIBRARY}"')
    for path in (SOURCE, PROGRAMS, STATE, LINKS, LIBRARY):
        text = text.replace(path, str(folder) + path)
    return text


def copy_sources(folder: Path) -> None:
    for copy in instructions("COPY"):
        *names, target = copy.split()
        if names[0].startswith("--from="):
            continue
        for name in names:
            place = Path(here(target, folder))
            if (REPOSITORY / name).is_dir():
                shutil.copytree(REPOSITORY / name, place, ignore=shutil.ignore_patterns("*.so", "*.egg-info"))
            else:
                place.mkdir(parents=True, exist_ok=True)
                shutil.copy(REPOSITORY / name, place)


def test_what_the_build_needs_is_copied(tmp_path: Path) -> None:
    copy_sources(tmp_path)
    lines = [line.split() for line in (REPOSITORY / "MANIFEST.in").read_text().splitlines()]
    needed = [name for kind, *names in lines if kind == "include" for name in names]
    assert needed
    for name in needed:
        assert Path(here(f"{SOURCE}/{name}", tmp_path)).is_file()


def finish_image(folder: Path) -> dict[str, str]:
    """Carry out the steps after the installation; return the image's variables."""
    for file in filter(Path.is_file, (folder / "source/contrib/container").iterdir()):
        text = here(file.read_text(), folder).replace('USER = "etcdkit"', f'USER = "{USER}"')
        text = text.replace('"/var/lib/etcd"', f'"{folder}/upstream"').replace('Path("/")', f'Path("{folder}")')
        file.write_text(text)
    for path in (STATE, LINKS, LIBRARY):
        Path(here(path, folder)).mkdir(parents=True)
    Path(here(f"{LIBRARY}/standard.py", folder)).touch()
    for step in instructions("RUN"):
        if "apt-get" not in step and "pip install" not in step:
            subprocess.run(["/bin/sh", "-c", here(step, folder)], check=True)
    (environment,) = instructions("ENV")
    variables = dict(pair.split("=", 1) for pair in here(environment, folder).split())
    assert variables == {"PATH": here(f"{PROGRAMS}/bin:$PATH", folder)}
    return {"PATH": variables["PATH"].replace("$PATH", f"{here(LINKS, folder)}:{os.environ['PATH']}")}


def run_installation(folder: Path, **variables: str) -> subprocess.CompletedProcess[str]:
    copy_sources(folder)
    (install,) = [step for step in instructions("RUN") if "pip install" in step]
    # Without what only costs time here: an image wants no cache, a pip of its own, and bytecode for every start.
    install = install.replace("--no-cache-dir", "").replace("python -m venv", '"$0" -m venv --without-pip')
    install = install.replace(f"{PROGRAMS}/bin/pip", f'"$0" -m pip --python {PROGRAMS}/bin/python')
    return subprocess.run(
        ["/bin/sh", "-c", here(install, folder), sys.executable],
        capture_output=True,
        text=True,
        env={**os.environ, **QUICK_INSTALL, "ETCDKIT_PURE": "1", **variables},
        timeout=INSTALL_SECONDS,
        check=False,
    )


def test_the_image_is_not_built_without_the_binding(tmp_path: Path) -> None:
    done = run_installation(tmp_path, CC="false", PIP_NO_DEPS="1")

    assert done.returncode and "No module named 'etcdkit.transport.http2._nghttp2'" in done.stderr


@pytest.mark.needs("binding")
def test_the_steps_of_the_image(tmp_path: Path) -> None:
    done = run_installation(tmp_path)
    assert done.returncode == 0, done.stdout + done.stderr

    variables = loopback(finish_image(tmp_path))
    programs = Path(here(LINKS, tmp_path))
    (entry,) = (json.loads(here(text, tmp_path)) for text in instructions("ENTRYPOINT"))
    user = as_a_user(str(programs / "etcd"), by=(NAMESPACE,)) or []
    with started([*user, *entry], clean_environment(variables), tmp_path) as member:
        ctl = [str(programs / "etcdctl"), f"--endpoints={variables['ETCD_LISTEN_CLIENT_URLS']}", "put", "key", "value"]
        assert subprocess.run(ctl, capture_output=True, env=clean_environment(), check=True).stdout == b"OK\n"
        process = Path(f"/proc/{member.process.pid}")
        assert (process / "comm").read_text() == "etcd\n"  # for pgrep and ps -C
        assert (process / "cmdline").read_text().split("\0")[0] == "etcd"  # for pidof
    assert Path(here(f"{STATE}/data/member/wal", tmp_path)).is_dir()
    assert os.access(programs / "etcdutl", os.X_OK)


@pytest.fixture
def image(tmp_path):
    """The image with REPORT in place of the programs."""
    shutil.copytree(REPOSITORY / "contrib/container", tmp_path / "source/contrib/container")
    venv.create(here(PROGRAMS, tmp_path), symlinks=True)
    (packages,) = Path(here(PROGRAMS, tmp_path)).glob("lib/*/site-packages")
    (packages / "report.py").write_text(REPORT.replace("PACKAGES", repr(sysconfig.get_path("purelib"))))
    (packages / "report.pth").write_text("import report")
    finish_image(tmp_path)
    return tmp_path


def start(image, *flags, before=(), program=f"{LINKS}/etcd", **variables):
    """Return the member's user, the data directory in its variables, and the warnings."""
    command = [*before, here(program, image), *flags]
    environment = clean_environment(variables)
    done = subprocess.run(
        command, env=environment, cwd=image, capture_output=True, text=True, timeout=PATIENCE_SECONDS, check=True
    )
    user, data_dir, given = json.loads(done.stdout)
    assert given == list(flags)
    return user, data_dir, done.stderr


def test_the_default_directory_gives_way_to_that_of_an_installer(image):
    default = here(f"{STATE}/data", image)
    assert start(image, "--name", "data-dir")[1] == default
    assert start(image, program=f"{PROGRAMS}/bin/etcd")[1] == default
    assert start(image, ETCD_DATA_DIR="/elsewhere")[1] == "/elsewhere"
    for flags in (["--data-dir=/x"], ["--name=a", "-data-dir", "/x"], ["--config-file", "/x"]):
        assert start(image, *flags)[1] is None


@pytest.mark.needs("namespaces")
def test_upstreams_directory_is_the_default_only_with_data_or_as_a_volume(image):
    def mounted(mode):
        script = f'mount -t tmpfs -o {mode} none "$0" && exec "$@"'
        return "unshare", "--user", "--map-root-user", "--mount", "sh", "-c", script, image / "upstream"

    ours, upstreams = here(f"{STATE}/data", image), f"{image}/upstream/x.etcd"
    (image / "upstream/pki").mkdir(parents=True)
    assert start(image, "--name=x")[1] == ours
    assert start(image, "--name=x", before=mounted("ro"))[1] == ours
    assert start(image, "--name=x", before=mounted("rw"))[1] == upstreams

    os.makedirs(f"{upstreams}/member")
    assert start(image, ETCD_NAME="x")[1] == upstreams

    os.mkdir(ours)
    assert start(image, "--name=x")[1] == upstreams

    os.mkdir(f"{ours}/member")
    assert start(image, "--name=x", before=mounted("rw"))[1] == ours
    _, data_dir, warning = start(image, "--name", "x")
    assert data_dir == ours and upstreams in warning


def test_a_configuration_file_without_a_data_directory_gets_the_volume_or_existing_data(image):
    (image / "etcd.yaml").write_text("name: x\ndata-dir:\n")
    assert start(image, "--config-file=etcd.yaml")[1] == here(f"{STATE}/data", image)

    for folder in (image / "upstream/x.etcd", image / "x.etcd"):
        (folder / "member").mkdir(parents=True)
        assert start(image, ETCD_CONFIG_FILE="etcd.yaml")[1] == str(folder)


def test_the_entrypoint_takes_a_command_line_or_the_arguments_of_etcd(image):
    def run(*words):
        command = [here(word, image) for word in (*json.loads(instructions("ENTRYPOINT")[0]), *words)]
        environment = clean_environment({"PATH": f"{here(LINKS, image)}:{os.defpath}"})
        return subprocess.check_output(command, env=environment, cwd=image, timeout=PATIENCE_SECONDS)

    for program in ([], ["etcd"], [f"{LINKS}/etcd"]):
        for arguments in ([], ["--name", "a b"], ["gateway", "start"], ["grpc-proxy", "start"]):
            assert json.loads(run(*program, *arguments))[2] == arguments
    assert run("echo", "another program") == b"another program\n"


def need_root():
    if (
        os.geteuid() != 0
        or not shutil.which("setpriv")
        or subprocess.run([*KEEP_ACCESS, "true"], check=False).returncode
    ):
        pytest.skip("only root with its usual capabilities can change to another user")


def test_root_is_left_for_a_configuration_file_unless_it_needs_root(image):
    need_root()
    user, volume = pwd.getpwnam(USER).pw_uid, Path(here(STATE, image))
    with tempfile.TemporaryDirectory(dir="/tmp") as name:  # where every user may look
        os.chmod(name, 0o755)
        file, key = Path(name, "etcd.yml"), Path(name, "key.pem")
        file.write_text(f"data-dir: {volume}/mine\nclient-transport-security:\n  key-file: {key}\n")
        file.chmod(0o644)
        key.touch(0o600)
        assert start(image, f"--config-file={file}", before=KEEP_ACCESS)[0] == 0, "a folder of root is mounted"

        os.chown(volume, user, -1)
        assert start(image, "--config-file", str(file), before=KEEP_ACCESS) == (user, None, "")
        assert start(image, before=KEEP_ACCESS, ETCD_CONFIG_FILE=str(file))[0] == user
        assert start(image, f"--config-file={file}") == (0, None, ""), "only root may read the key"

        file.write_text(f"data-dir: {volume}/mine\nwal-dir: {name}/wal\n")
        assert start(image, f"--config-file={file}", before=KEEP_ACCESS)[0] == 0
        file.write_text("data-dir: [")
        assert start(image, f"--config-file={file}", before=KEEP_ACCESS) == (0, None, "")


def test_root_is_kept_for_installers_and_left_for_the_volume(image):
    need_root()
    assert not instructions("USER")
    user, volume = pwd.getpwnam(USER).pw_uid, Path(here(STATE, image))
    assert start(image, before=KEEP_ACCESS)[0] == 0, "a folder of root is mounted"

    os.chown(volume, user, -1)
    assert start(image, before=KEEP_ACCESS)[0] == user
    assert start(image, f"--data-dir={volume}/data", before=KEEP_ACCESS)[0] == 0
    assert start(image, f"--wal-dir={image}/wal", before=KEEP_ACCESS)[0] == 0
    assert start(image, before=KEEP_ACCESS, ETCD_CONFIG_FILE="/x")[0] == 0
    assert f"--user {user}" in start(image, before=("setpriv", "--bounding-set=-setuid,-setgid"))[2]

    (volume / "data/member").mkdir(parents=True)
    os.chown(volume / "data", user, -1)
    assert start(image, before=KEEP_ACCESS)[0] == 0, "the user could not open what root has left"
    os.chown(volume / "data/member", user, -1)
    assert start(image, before=KEEP_ACCESS)[0] == user


def test_the_standard_library_has_byte_code(image, tmp_path):
    assert list(Path(here(LIBRARY, tmp_path)).glob("__pycache__/standard.*.pyc"))
