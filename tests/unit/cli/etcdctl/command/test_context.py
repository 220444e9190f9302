"""etcdctl with a context: its settings reach the cluster, and those of another cluster never mix with them."""

import json
import os
import shlex
import shutil
import subprocess
from contextlib import nullcontext

import pytest

from etcdkit import Client
from etcdkit.admin.doctor.facts import ClusterFacts
from etcdkit.cli.common.completion import find_choices
from etcdkit.cli.common.exits import Exit
from etcdkit.cli.common.flags import FlagSet
from etcdkit.cli.etcdctl.command.member import chosen_endpoints
from etcdkit.cli.etcdctl.main import run
from etcdkit.cli.etcdctl.session import INHERITED_VARIABLE, Session
from etcdkit.cli.etcdctl.table import ROOT, flags_of, inherited_flags
from etcdkit.cli.etcdctl2.main import run as run_api_2
from etcdkit.testing import EtcdServer
from tests.support.harness import clean_environment
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS

CONTEXTS = """
[prod]
endpoints = ["unix:///none/a", "https://me:hunter2@b.test:2"]
user = "root:hunter2"
write-out = "table"

[dns]
discovery-srv = "x.test"
insecure-discovery = false
auth-jwt-token = "hunter2"
"""


@pytest.fixture(autouse=True)
def file(tmp_path, monkeypatch):
    for name in [name for name in os.environ if name.startswith("ETCDCTL_")]:
        monkeypatch.delenv(name)
    monkeypatch.setenv(INHERITED_VARIABLE, "")  # so that it is restored
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    path = tmp_path / "etcdkit/contexts.toml"
    path.parent.mkdir()
    path.write_text(CONTEXTS)
    path.chmod(0o600)
    return path


def settled(line, **variables):
    environment = {**os.environ, **{f"ETCDCTL_{name}": text for name, text in variables.items()}}
    session = Session(FlagSet(flags_of([ROOT.find_child("endpoint"), ROOT])).parse(shlex.split(line)), environment)
    session.settle()
    return session


@pytest.mark.parametrize("variables", [{}, {"CONTEXT": ""}])
def test_without_a_context_the_file_is_not_read(file, capsys, variables):
    file.write_text("no TOML")

    assert settled("", ENDPOINTS="c:3", **variables).endpoints == ["c:3"]
    assert capsys.readouterr().err == ""


@pytest.mark.parametrize(("line", "text"), [("--context=prd", "did you mean 'prod'"), ("--context=", "context ''")])
def test_an_unknown_name_fails_each_attempt(line, text):
    session = Session(FlagSet(flags_of([ROOT])).parse([line]), os.environ)

    for _ in range(2):
        with pytest.raises(Exit, match=text):
            session.settle()


def test_the_variables_of_the_connection_are_ignored_even_beside_their_flags(capsys):
    session = settled("--context=prod --endpoints=c:3", CONTEXT="dns", ENDPOINTS="d:4", PASSWORD="other", CACERT="ca")

    assert session.endpoints == ["c:3"] and session.ssl_context() is None
    assert session.flags.string("password") == "hunter2"
    ignored = "ETCDCTL_CACERT, ETCDCTL_ENDPOINTS, ETCDCTL_PASSWORD"
    assert capsys.readouterr().err == f"Warning: context 'prod' ignores {ignored}\n"


def test_the_variables_of_the_output_still_count(capsys):
    assert settled("", CONTEXT="prod").format == "table"
    assert settled("", CONTEXT="prod", WRITE_OUT="json").format == "json"
    assert capsys.readouterr().err == ""


@pytest.mark.parametrize("name", ["prod", "dns"])
def test_an_empty_domain_does_not_lead_to_the_default_endpoint(name):
    with pytest.raises(Exit, match="without servers"):
        settled(f"--context={name} --discovery-srv=")

    assert settled(f"--context={name} --discovery-srv= --endpoints=c:3").endpoints == ["c:3"]


def test_servers_come_from_the_flags_or_from_the_context(monkeypatch):
    listed = {"x.test": ["https://x:1"], "y.test": ["https://y:1"]}
    monkeypatch.setattr("etcdkit.cli.etcdctl.session.find_endpoints", lambda domain, *_, **__: listed[domain])

    assert settled("--context=dns").endpoints == ["https://x:1"]
    assert chosen_endpoints(settled("--context=prod -d y.test")) == ["https://y:1"]
    session = settled("--context=dns --endpoints=c:3")
    assert session.endpoints == session.renewed().endpoints == ["c:3"] and session.ssl_context()
    listed["x.test"] = []
    with pytest.raises(Exit, match="list no endpoint"):
        _ = settled("--context=dns").endpoints


def test_skipping_verification_turns_tls_on_as_in_the_python_client(file):
    file.write_text('[lab]\nendpoints = "a:1"\ninsecure-skip-tls-verify = true')

    for flag, is_verified in [
        ("", False),
        ("--insecure-skip-tls-verify", False),
        ("--insecure-skip-tls-verify=0", True),
    ]:
        assert settled(f"--context=lab {flag}").ssl_context().check_hostname == is_verified
    assert settled("--endpoints=a:1 --insecure-skip-tls-verify").ssl_context() is None  # as in earlier releases


@pytest.mark.parametrize("command", ["lock x true", "watch x -- true", "snapshot save --keep=1 --after-save=true ."])
@pytest.mark.parametrize(
    ("flags", "variables", "is_refused"),
    [
        ("--context=prod --endpoints=unix:///none/b", {}, True),
        ("--context=prod --discovery-srv=x.test", {}, True),
        ("--endpoints=unix:///none/a,unix:///none/b", {"CONTEXT": "prod"}, True),
        ("--context=prod --endpoints=unix:///none/a", {}, False),
        ("--context=prod", {"CONTEXT": "dns"}, False),
        ("--context=prod", {"DIAL_TIMEOUT": "3s"}, False),
        ("--context=prod", {"ENDPOINTS": "unix:///none/b"}, True),
        ("--context=prod", {"CONTEXT": "prod", "ENDPOINTS": "unix:///none/b"}, True),
        ("--context=prod", {"CONTEXT": "prod"}, False),
        ("--context=prod", {}, False),
        ("", {"CONTEXT": "prod"}, False),
    ],
)
def test_a_child_gets_the_context_or_is_refused(file, monkeypatch, command, flags, variables, is_refused):
    file.write_text('[prod]\nendpoints = "unix:///none/a"\ncacert = "missing.pem"')
    monkeypatch.chdir(file.parent)
    # The guardian is forked, which this process with its threads must not do. No case gets as far as the command.
    monkeypatch.setattr("etcdkit.cli.etcdctl.command.lock._prepare_command", nullcontext)
    for name, text in {"CONTEXT": "", **variables}.items():
        monkeypatch.setenv(f"ETCDCTL_{name}", text)

    with pytest.raises(Exit, match="could reach another cluster" if is_refused else r"missing\.pem"):
        run(f"{flags} {command}".split())

    assert is_refused or os.environ["ETCDCTL_CONTEXT"] == "prod"


@pytest.mark.parametrize(
    ("exported", "child_flags", "password"),
    [
        ("", "", "hunter2"),
        ("", "--endpoints=https://b.test:2", "hunter2"),
        ("", "--endpoints=https://b.test:2,c:3", ""),
        ("", "--discovery-srv=x.test", ""),
        ("", "--context=prod --endpoints=c:3", "hunter2"),
        ("prod", "--endpoints=https://b.test:2", "hunter2"),
        ("prod", "--context=prod --endpoints=c:3", "hunter2"),
        ("prod", "--endpoints=c:3 --user=me --password=own", "own"),
    ],
)
def test_an_inherited_context_gives_its_password_only_to_its_servers(monkeypatch, exported, child_flags, password):
    monkeypatch.setenv("ETCDCTL_CONTEXT", exported)
    settled("--context=prod").pass_context_on(["etcdctl"])

    assert settled(child_flags).flags.string("password") == password


@pytest.mark.parametrize("name", ["prod", "dns"])
@pytest.mark.parametrize("flags", ["--endpoints=c:3", "--endpoints=https://b.test:2,c:3", "--discovery-srv=y.test"])
def test_an_exported_context_gives_no_secret_to_other_servers(name, flags):
    with pytest.raises(Exit, match=f"pass --context={name} if they are of its cluster"):
        settled(flags, CONTEXT=name)


@pytest.mark.parametrize("name", ["COMMAND_TIMEOUT", "KEEPALIVE_TIME", "MAX_RECV_BYTES"])
def test_a_variable_for_a_limit_is_only_ignored(name, capsys):
    assert settled("", CONTEXT="prod", **{name: "1"}).endpoints[0] == "unix:///none/a"
    assert capsys.readouterr().err == f"Warning: context 'prod' ignores ETCDCTL_{name}\n"


@pytest.mark.parametrize("name", ["ENDPOINTS", "DISCOVERY_SRV", "USER", "CACERT"])
def test_the_variable_is_refused_beside_those_of_the_connection(name):
    with pytest.raises(Exit, match=f"ETCDCTL_CONTEXT is set together with ETCDCTL_{name},"):
        settled("", CONTEXT="prod", **{name: "c:3"})

    assert settled("", CONTEXT="prod", **{name: ""}).endpoints[0] == "unix:///none/a"


@pytest.mark.parametrize("word", ["use", "use-context", "set"])
def test_there_is_no_current_context(word):
    with pytest.raises(Exit, match="export ETCDCTL_CONTEXT=NAME") as caught:
        run(["context", word, "prod"])

    assert caught.value.code == 1


def test_api_2_refuses_a_context(capfd):
    assert run_api_2(["--endpoints=unix://none", "get", "a"], {"ETCDCTL_CONTEXT": "prod"}) != 0
    assert "API 2 has no contexts" in capfd.readouterr().err


def test_no_secret_is_shown(capsys, monkeypatch):
    monkeypatch.setenv("ETCDCTL_CONTEXT", "misspelled")
    outputs = {}
    for form in ("simple", "json", "table"):
        run(["context", "list", "-w", form])
        outputs[form] = capsys.readouterr().out
    for line in ("--context=prod --endpoints=c:3", "--context=dns"):
        settled(f"{line} --debug")
    outputs["debug"] = capsys.readouterr().err

    assert outputs["simple"] == "prod, unix:///none/a,b.test:2, root\ndns, x.test\n"
    assert json.loads(outputs["json"])[1] == {"name": "dns", "endpoints": "", "discovery_srv": "x.test", "user": ""}
    assert "| prod |" in outputs["table"] and "ETCDCTL_USER=root\n" in outputs["debug"]
    assert "hunter2" not in "".join(outputs.values())


@pytest.mark.parametrize(
    ("typed", "offered"),
    [
        ("--context ", "dns prod"),
        ("get a --context=p", "prod"),
        ("get --cont", "--context"),
        ("--context dns ge", "get"),
    ],
)
def test_completion_knows_the_names(typed, offered):
    assert [name for name, _ in find_choices(ROOT, inherited_flags, typed.split(" "))[0]] == offered.split()


def test_advice_for_another_cluster_switches_the_context_off():
    variables = ["ETCDCTL_CONTEXT", "ETCDCTL_ENDPOINTS"]
    facts = ClusterFacts(now=0, endpoints=["a:1"], flags={}, variables=variables, checks=[])

    assert facts.etcdctl() == "ETCDCTL_ENDPOINTS=a:1 ETCDCTL_CONTEXT= etcdctl"


@pytest.mark.medium
def test_a_cluster_with_tls_and_a_password(file, tmp_path):
    path = f"{ours_binary('etcdctl').parent}:{os.defpath}"
    other = {"ETCDCTL_ENDPOINTS": f"unix://{tmp_path}/other", "ETCDCTL_USER": "other:wrong"}
    shell = {"env": clean_environment({"PATH": path, "XDG_CONFIG_HOME": str(tmp_path), **other}), "shell": True}

    def typed(line):
        return subprocess.run(line, **shell, input="", capture_output=True, text=True, check=False).stdout

    with EtcdServer(tls=True, root_password="hunter2") as server:
        shutil.copy(server.ca, file.parent / "ca.pem")
        file.write_text(
            f'[prod]\nendpoints = "{server.endpoint}"\ncacert = "ca.pem"\nuser = "root"\npassword = "hunter2"\n'
            f'command-timeout = "{PATIENCE_SECONDS}s"\ndial-timeout = "{PATIENCE_SECONDS}s"'
        )

        assert typed("etcdctl --context prod put a 1") == "OK\n"
        with Client(context="prod") as client:
            assert client.get("a").text == "1"
            client.cluster.add(["unix://none:1"], learner=True)
        inherited = typed("unset ETCDCTL_ENDPOINTS ETCDCTL_USER; etcdctl --context prod lock x env")
        assert "ETCDCTL_CONTEXT=prod\n" in inherited and "hunter2" not in inherited

        findings = json.loads(typed("etcdctl --context prod doctor -w json"))["findings"]
        (advice,) = [each["command"] for each in findings if "member remove" in each["command"]]
        assert "hunter2" not in advice and "removed from cluster" in typed(advice)
