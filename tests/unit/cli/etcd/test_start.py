"""Settings that a member is not started with: etcd's sentence, then one of ours that says how to put it right."""

import json

import pytest

from etcdkit.base.log import close_logger
from etcdkit.base.version import RELEASE
from etcdkit.cli.etcd.start import EXIT_REFUSED, EXIT_USAGE, SHADOWED_ADVICE, SHADOWED_TEXT, EarlyExit, prepare
from etcdkit.embed.v2_guard import is_v2_served
from etcdkit.transport.http2.server import IMPLEMENTATION


def refusal(capfd: pytest.CaptureFixture[str], arguments: list[str], variables: dict[str, str]) -> tuple[int, str]:
    """Return the exit code, and what is written to standard error."""
    with pytest.raises(EarlyExit) as caught:
        prepare(["etcd", *arguments], variables)
    return caught.value.code, capfd.readouterr().err


def test_what_is_given_twice_is_named(capfd: pytest.CaptureFixture[str]) -> None:
    variables = {"ETCD_NAME": "a", "ETCD_DATA_DIR": "d"}
    code, log = refusal(capfd, ["--name=a", "--max-wals=5", "--data-dir=d"], variables)

    fault, advice = map(json.loads, log.splitlines())
    assert code == EXIT_REFUSED
    assert (fault["msg"], fault["environment-variable"]) == (SHADOWED_TEXT, "ETCD_NAME")
    assert (advice["msg"], advice["flags"]) == (SHADOWED_ADVICE, ["--name", "--data-dir"])


def test_a_wrong_word_is_followed_by_the_right_ones(capfd: pytest.CaptureFixture[str]) -> None:
    code, log = refusal(capfd, [], {"ETCD_INITIAL_CLUSTER_STATE": "exist"})
    assert code == EXIT_REFUSED
    assert json.loads(log.splitlines()[-1])["msg"] == "valid values: existing, new"

    code, text = refusal(capfd, ["--initial-cluster-state=exist"], {})
    assert code == EXIT_USAGE
    assert text.splitlines()[:2] == [
        'invalid value "exist" for flag -initial-cluster-state: invalid value',
        "valid values: existing, new",
    ]


@pytest.mark.parametrize(
    ("arguments", "variables", "version"),
    [([], {}, "3.5.37"), (["--behave-as=3.6"], {}, "3.6.18"), ([], {"ETCD_BEHAVE_AS": "3.7"}, "3.7.5")],
)
def test_the_printed_version_follows_behave_as(capfd, arguments, variables, version):
    with pytest.raises(EarlyExit):
        prepare(["etcd", "--version", *arguments], variables)

    printed = capfd.readouterr().out
    assert printed.startswith(f"etcd Version: {version}\n")
    assert printed.splitlines()[4:] == [f"etcdkit HTTP/2: {IMPLEMENTATION}", f"etcdkit release: {RELEASE}"]


@pytest.mark.parametrize(
    ("given", "shown"),
    [
        (["--auto-join-user=root:s3cret"], ["--auto-join-user=root:(hidden)"]),
        (["-discovery-user", "root:s3cret=x"], ["-discovery-user", "root:(hidden)"]),
        (["--discovery-password=s3cret=x"], ["--discovery-password=(hidden)"]),
        (["--discovery-password", "-s3cret=x"], ["--discovery-password", "(hidden)"]),
        (["--discovery=http://u:s3cret@h:1/t"], ["--discovery=http://u:(hidden)@h:1/t"]),
        (["--discovery-proxy", "u:s3cret/@x@h:1"], ["--discovery-proxy", "u:(hidden)@h:1"]),
        (["--discovery-proxy", "http://u@h:1"], ["--discovery-proxy", "http://u@h:1"]),
        (["--name=a-password", "--discovery-user=root"], ["--name=a-password", "--discovery-user=root"]),
    ],
)
def test_the_logged_command_line_has_no_password(capfd, given, shown):
    _, log = refusal(capfd, [*given, "--heartbeat-interval=0"], {})

    assert json.loads(log.splitlines()[0])["args"] == ["etcd", *shown, "--heartbeat-interval=0"]
    assert "s3cret" not in log


@pytest.mark.parametrize("variable", ["ETCD_DISCOVERY", "ETCD_DISCOVERY_PROXY"])
def test_a_url_in_a_variable_is_logged_without_its_password(capfd, variable):
    _, log = refusal(capfd, ["--heartbeat-interval=0"], {variable: "http://u:s3cret@h:1"})

    assert "http://u:(hidden)@h:1" in log and "s3cret" not in log


def warnings_of_start(capfd, tmp_path, *flags):
    """Return the settings of a start that succeeds, and its warnings."""
    prepared = prepare(["etcd", f"--data-dir={tmp_path / 'data'}", *flags], {})
    close_logger(prepared.log)
    lines = map(json.loads, capfd.readouterr().err.splitlines())
    return prepared.config, [line for line in lines if line["level"] == "warn"]


@pytest.mark.parametrize("stage", ["write-only", "write-only-skip-check", "write-only-drop-data", "gone"])
def test_a_v2_api_that_is_both_asked_for_and_given_up_is_off_with_a_warning(capfd, tmp_path, stage):
    config, (warning,) = warnings_of_start(capfd, tmp_path, "--enable-v2", f"--v2-deprecation={stage}")

    assert not is_v2_served(config)
    assert warning["msg"].startswith("ignoring --enable-v2") and warning["v2-deprecation"] == stage
    assert warnings_of_start(capfd, tmp_path, f"--v2-deprecation={stage}")[1] == []


def test_what_is_ignored_in_a_file_is_logged(capfd, tmp_path):
    (tmp_path / "etcd.yml").write_text(f"data-dir: {tmp_path}/data\nmax-wal: 3\nmetrics: Extensive\n")

    _, (key, metrics) = warnings_of_start(capfd, tmp_path, f"--config-file={tmp_path}/etcd.yml")

    assert (key["key"], key["nearest-known-key"], metrics["metrics"]) == ("max-wal", "max-wals", "Extensive")
