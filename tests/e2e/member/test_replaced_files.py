"""An upgrade changes the link to a running member's environment, or an installer replaces the files in it."""

import shutil
import sysconfig
import venv
from urllib.error import HTTPError

import pytest

import etcdkit
from etcdkit.base.version import RELEASE
from tests.released.stored_data import DIRECT
from tests.support.etcdctl import PATIENT_COMMAND, PATIENT_DIAL, ctl
from tests.support.harness import start_etcd
from tests.support.patience import PATIENCE_SECONDS, wait_until

pytestmark = pytest.mark.slow(order=4)

ADVICE = "restart this member"
RECORD = f"etcdkit-{RELEASE}.dist-info/RECORD"


def install(site, *, origin="first"):
    shutil.rmtree(site / "etcdkit", ignore_errors=True)
    shutil.copytree(etcdkit.__path__[0], site / "etcdkit", ignore=shutil.ignore_patterns("*.c"))
    (site / RECORD).parent.mkdir(exist_ok=True)
    (site / RECORD).write_text(f"etcdkit/__init__.py,sha256=one,1\netcdkit.dist-info/direct_url.json,{origin},1\n")


@pytest.fixture
def site(tmp_path):
    venv.create(tmp_path / "release", symlinks=True)
    (site,) = tmp_path.glob("release/lib/*/site-packages")
    (site / "libraries.pth").write_text(sysconfig.get_path("purelib"))
    install(site)
    return site


@pytest.fixture
def member(tmp_path, site):
    """It is started through a link, and has had no HTTP request."""
    (tmp_path / "link").symlink_to("release")
    program = tmp_path / "etcd"
    program.write_text(f"#!{tmp_path}/link/bin/python\nfrom etcdkit.cli.programs import etcd\netcd()\n")
    program.chmod(0o755)
    variables = {"PYTHONPROFILEIMPORTTIME": "1"}
    with start_etcd(tmp_path, binary=program, environment=variables, wait=False) as member:
        wait_for_log(member, "etcdkit.api.ops.sampler")  # the last import
        yield member


def wait_for_log(member, text):
    wait_until(lambda: text in member.log_path.read_text(), text, needs=member.process)


def run_jobs(member):
    return [
        ctl(member.endpoint, PATIENT_DIAL, PATIENT_COMMAND, "defrag"),
        ctl(member.endpoint, PATIENT_DIAL, PATIENT_COMMAND, "snapshot", "save", member.log_path.with_name("saved.db")),
    ]


def get(member, path):
    with DIRECT.open(member.client_url + path, timeout=PATIENCE_SECONDS) as response:
        return response.read()


def test_a_member_stays_with_its_files_when_the_link_changes(member, tmp_path):
    (tmp_path / "link").unlink()
    (tmp_path / "link").symlink_to("another")

    assert [job.returncode for job in run_jobs(member)] == [0, 0]
    assert get(member, "/dashboard/")
    assert ADVICE not in member.log_path.read_text()


def test_another_release_stops_only_the_jobs_until_the_own_one_returns(member, site, tmp_path):
    shutil.rmtree(site / "etcdkit")
    (site / "etcdkit/base").mkdir(parents=True)
    (site / "etcdkit/base/version.py").write_text('RELEASE = "99.0.0"')
    (site / "etcdkit/__init__.py").write_text(f"open('{tmp_path}/has-run', 'w')")

    for job in run_jobs(member):
        assert job.returncode and ADVICE in job.stderr
    assert not (tmp_path / "has-run").exists()
    assert ctl(member.endpoint, PATIENT_DIAL, PATIENT_COMMAND, "put", "key", "value").stdout == "OK\n"
    assert all(get(member, path) for path in ("/health", "/readyz", "/livez"))
    with pytest.raises(HTTPError) as refused:
        get(member, "/dashboard/")
    with refused.value as response:
        assert ADVICE in response.read().decode()
    wait_for_log(member, "cannot send snapshots or defragment")
    assert ADVICE in ctl(member.endpoint, PATIENT_DIAL, PATIENT_COMMAND, "doctor").stdout

    install(site, origin="second")

    assert [job.returncode for job in run_jobs(member)] == [0, 0]
    wait_for_log(member, "are installed again")
    assert ADVICE not in ctl(member.endpoint, PATIENT_DIAL, PATIENT_COMMAND, "doctor").stdout


def test_another_build_that_arrives_while_a_child_starts_runs_no_job(member, site):
    (site / "installer.pth").write_text(f"import pathlib; pathlib.Path('{site / RECORD}').write_text('etcdkit/other')")

    assert ADVICE in ctl(member.endpoint, PATIENT_DIAL, PATIENT_COMMAND, "defrag").stderr
