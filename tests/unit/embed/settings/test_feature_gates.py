"""`--feature-gates` from all three sources. The texts and exit codes of the refusals are those of etcd 3.6.17."""

import asyncio
import dataclasses

import pytest

from etcdkit.base.go.urls import Url
from etcdkit.base.log import close_logger
from etcdkit.cli.etcd.start import EarlyExit, prepare
from etcdkit.embed.settings.config import Config
from etcdkit.embed.settings.feature_gates import GATES
from etcdkit.embed.tls import MemberTls
from etcdkit.transport.http1.fetch import connect
from tests.support.event_loop import run
from tests.unit.log_lines import Lines, logger_with

SOURCES = ("flag", "variable", "file")


@pytest.fixture
def read(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)

    def read(source, text, *flags):
        (tmp_path / "c.yaml").write_text(f"feature-gates: {text}\n" + "".join(f"{flag}: true\n" for flag in flags))
        arguments = {"flag": [f"--feature-gates={text}"], "variable": [], "file": ["--config-file=c.yaml"]}[source]
        variables = {"ETCD_FEATURE_GATES": text} if source == "variable" else {}
        prepared = prepare(["etcd", *arguments, *(f"--{flag}" for flag in flags)], variables)
        close_logger(prepared.log)
        return prepared.config

    return read


def enabled(config):
    return {name for name, gate in GATES.items() if getattr(config, gate.field)}


@pytest.mark.parametrize("source", SOURCES)
def test_gates_set_their_features(read, source):
    config = read(source, "InitialCorruptCheck=true, CompactHashCheck = 1,,FastLeaseKeepAlive=False")

    assert (config.initial_corrupt_check, config.compact_hash_check_enabled) == (True, True)
    assert enabled(config) == {
        "InitialCorruptCheck",
        "CompactHashCheck",
        "TxnModeWriteWithSharedBuffer",
        "FastFailover",
        "SelfRepair",
    }


def test_a_repeated_flag_adds_up(read):
    config = read("flag", "InitialCorruptCheck=true,LeaseCheckpoint=true", "feature-gates=LeaseCheckpoint=false")

    assert enabled(config) == {
        "InitialCorruptCheck",
        "TxnModeWriteWithSharedBuffer",
        "FastLeaseKeepAlive",
        "FastFailover",
        "SelfRepair",
    }


@pytest.mark.parametrize("text", ["AllAlpha=true,PriorityRequest=false", "PriorityRequest=false,AllAlpha=true"])
def test_a_named_gate_wins_over_its_stage(read, text):
    assert enabled(read("flag", text)) == set(GATES) - {"PriorityRequest"}


def test_an_embedded_member_takes_gates():
    config = Config(feature_gates="AllBeta=false,LeaseCheckpoint=true")

    assert enabled(config) == enabled(dataclasses.replace(config, name="other")) == {"LeaseCheckpoint"}


@pytest.mark.parametrize("source", SOURCES)
@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("Nope=true", "unrecognized feature gate: Nope"),
        ("InitialCorruptCheck", "missing bool value for InitialCorruptCheck"),
        ("AllBeta=yes", "invalid value of AllBeta=yes, err: strconv.ParseBool: parsing "),
    ],
)
def test_a_text_that_cannot_be_read(read, capfd, source, text, reason):
    with pytest.raises(EarlyExit) as caught:
        read(source, text)

    said = capfd.readouterr().err
    assert caught.value.code == (2 if source == "flag" else 1)
    assert (f'invalid value "{text}" for flag -feature-gates: {reason}' if source == "flag" else reason) in said
    assert "known gates, each with =true or =false: AllAlpha, AllBeta, CompactHashCheck" in said


@pytest.mark.parametrize("source", SOURCES)
@pytest.mark.parametrize(
    ("text", "flags", "reason"),
    [
        (
            "LeaseCheckpointPersist=true",
            [],
            "enabling feature gate LeaseCheckpointPersist requires enabling feature gate LeaseCheckpoint",
        ),
        (
            "InitialCorruptCheck=false",
            ["experimental-initial-corrupt-check"],
            "cannot specify both flags: --experimental-initial-corrupt-check=true and "
            "--feature-gates=InitialCorruptCheck=false at the same time, "
            "please just use --feature-gates=InitialCorruptCheck=false",
        ),
    ],
)
def test_contradictions(read, capfd, source, text, flags, reason):
    with pytest.raises(EarlyExit) as caught:
        read(source, text, *flags)

    assert caught.value.code == 1
    assert reason in capfd.readouterr().err


def test_a_gate_beside_the_flag_of_another_feature(read):
    config = read("flag", "LeaseCheckpointPersist=true", "experimental-enable-lease-checkpoint")

    assert (config.enable_lease_checkpoint, config.enable_lease_checkpoint_persist) == (True, True)


@pytest.mark.parametrize(
    ("gates", "hosts", "chosen"),
    [
        ("SetMemberLocalAddr=true", ["name", "127.0.0.1", "0.0.0.0", "[2001:db8::1]", "192.0.2.1"], ("2001:db8::1", 0)),
        ("SetMemberLocalAddr=true", ["localhost", "[::1]"], None),
        ("", ["192.0.2.1"], None),
    ],
)
def test_the_local_address_is_the_first_ip_that_is_not_loopback(gates, hosts, chosen):
    config = Config(feature_gates=gates, initial_advertise_peer_urls=tuple(f"http://{host}:1" for host in hosts))

    async def scenario():
        tls = MemberTls(config, logger_with(Lines()), asyncio.get_running_loop())
        assert tls.client_of_peers.local_address == chosen

    run(scenario())


@pytest.mark.parametrize("scheme", ["http", "https"])
def test_peers_are_dialed_from_the_local_address(scheme):
    async def scenario():
        loop = asyncio.get_running_loop()
        client = MemberTls(Config(), logger_with(Lines()), loop).client_of_peers
        client.local_address = ("127.0.0.9", 0)
        source = loop.create_future()

        class HangsUp(asyncio.Protocol):
            def connection_made(self, transport):
                source.set_result(transport.get_extra_info("peername")[0])
                transport.close()

        async with await loop.create_server(HangsUp, "127.0.0.1", 0) as server:
            dial = connect(
                Url(scheme, f"127.0.0.1:{server.sockets[0].getsockname()[1]}", ""), asyncio.Protocol, tls=client
            )
            await asyncio.gather(dial, return_exceptions=True)
            assert await source == "127.0.0.9"

    run(scenario())
