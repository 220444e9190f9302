"""Starts a member from the sample configuration file, and practises a restore of its backup beside it."""

from pathlib import Path

import pytest

from tests.e2e.manual.isolation import ALONE
from tests.support.harness import clean_environment
from tests.support.hosts.installation import PATIENT
from tests.support.manual.console import type_commands
from tests.support.manual.page_blocks import read_blocks, shell_blocks
from tests.support.ours import ours_binary
from tests.support.reference import reference_binary

pytestmark = [pytest.mark.slow(order=5), pytest.mark.needs("namespaces", "openssl", "ip")]

(SAMPLE,) = [block.text for block in read_blocks() if block.place.startswith("yaml docs/reference/flags.md")]
(START,) = shell_blocks("docs/reference/flags.md", "The configuration file")
RESTORE, READ, CLEAN_UP = shell_blocks("docs/operate/recovery.md", "Practising a restore")

PRODUCTION = f"""
set -e
ip link set lo up; ip address add 10.0.0.1/32 dev lo
echo secret >root-password
openssl req -x509 -noenc -newkey ec -pkeyopt ec_paramgen_curve:P-256 -subj /CN=m1 \\
  -addext subjectAltName=IP:10.0.0.1 -keyout member.key -out member.crt
{{ {START} }} >log 2>&1 &
member=$!
production() {{
  env -i "$UPSTREAM_ETCDCTL" --endpoints https://10.0.0.1:2379 --cacert member.crt --user root:secret \\
    --dial-timeout 60s --command-timeout 60s "$@"
}}
until production endpoint health >&2; do kill -0 $member || {{ cat log >&2; exit 1; }}; sleep 0.2; done
production put /app/saved value >&2
production snapshot save backup.db >&2
production put /app/later value >&2
set +e
"""
# The shell of an operator, whose variables lead to production.
VARIABLES = """
export ETCDCTL_ENDPOINTS=https://10.0.0.1:2379 ETCDCTL_CACERT=$PWD/member.crt ETCDCTL_CONTEXT=prod
export ETCD_CONFIG_FILE=$PWD/etcd.yaml
"""
BE_PATIENT = "".join(f"export {name}={value}\n" for name, value in PATIENT.items())
PORTS = "ss --listening --tcp --numeric --no-header | tr -s ' ' | cut -d' ' -f4 | sort\n"


def test_a_practice_restore_leaves_the_sample_member_alone(tmp_path: Path) -> None:
    (tmp_path / "etcd.yaml").write_text(SAMPLE)
    environment = clean_environment({"UPSTREAM_ETCDCTL": str(reference_binary("etcdctl"))})
    environment["PATH"] = f"{ours_binary('etcd').parent}:{environment['PATH']}"
    commands = {
        "authentication": "production auth status\n",
        "restore": VARIABLES + RESTORE,
        "copy": BE_PATIENT + READ,
        "ports": PORTS,
        "delete": "etcdctl del --prefix /app/\n",
        "clean up": CLEAN_UP,
        "production": "production get --prefix /app/ --keys-only\n",
    }

    answers, _ = type_commands(list(commands.values()), ALONE, tmp_path, environment, PRODUCTION)

    printed = {step: answer.split() for step, answer in zip(commands, answers, strict=True)}
    assert printed["authentication"][:3] == ["Authentication", "Status:", "true"]
    assert "/app/saved" in printed["copy"] and "/app/later" not in printed["copy"]
    assert printed["ports"] == ["10.0.0.1:2379", "127.0.0.1:2380"]
    assert printed["delete"] == ["1"]
    assert printed["production"] == ["/app/later", "/app/saved"]
    assert [path.name for path in tmp_path.iterdir() if path.is_dir()] == ["m1.etcd"]
    assert "unknown" not in (tmp_path / "log").read_text()
