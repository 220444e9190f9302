"""The arguments, variables, input and output of etcdctl and etcdutl are bytes in every locale, as upstream."""

import hashlib
import json
import os
import pty
import select
import shutil
import signal
import subprocess
import termios
from base64 import b64decode
from pathlib import Path

import pytest

from tests.support.harness import clean_environment, start_etcd
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until
from tests.support.reference import reference_binary

pytestmark = [pytest.mark.slow, pytest.mark.sample]

TEXT = "größe€日本".encode()
# Not UTF-8. Big5 has two codes for one character (A2CC, A451). Python's tables lack GBK's 80, and differ from the C
# library's for EUC-JP's 8FA2B7.
RAW = TEXT + b"-\xa2\xcc\xa4\x51-\x80-\x8f\xa2\xb7-\xf6\xff."
LOCALES = ["BIG5", "ISO-8859-1", "C", "C.UTF-8"]
PATIENT = dict.fromkeys(("ETCDCTL_COMMAND_TIMEOUT", "ETCDCTL_DIAL_TIMEOUT"), f"{PATIENCE_SECONDS}s")
PATIENT_V2 = (f"--timeout={PATIENCE_SECONDS}s", f"--total-timeout={PATIENCE_SECONDS}s")


@pytest.fixture(scope="module", params=[*LOCALES, "upstream"])
def locale(request, tmp_path_factory):
    """Return the variables that select the locale; None stands for upstream's programs."""
    if request.param == "upstream":
        return None
    if request.param.startswith("C"):
        return {"LC_ALL": request.param, "PYTHONUTF8": "0"}
    variables = make_locale(request.param, tmp_path_factory.mktemp("locale"))
    return variables | {"PYTHONUTF8": "1"} if request.param == "BIG5" else variables


def make_locale(encoding, folder):
    if not shutil.which("localedef") or not os.path.exists("/usr/share/i18n/locales/POSIX"):
        pytest.skip("needs localedef, and Debian's package locales")
    # It warns of the categories that POSIX does not define.
    subprocess.run(["localedef", "-c", "-i", "POSIX", "-f", encoding, folder / "legacy"], capture_output=True)
    variables = {"LOCPATH": str(folder), "LC_ALL": "legacy", "PYTHONUTF8": "0"}
    assert subprocess.check_output(["locale", "charmap"], env=variables, text=True).strip() == encoding
    return variables


@pytest.fixture(scope="module")
def member(locale, tmp_path_factory):
    with start_etcd(
        tmp_path_factory.mktemp("member"), binary=reference_binary("etcd"), flags=["--enable-v2"]
    ) as running:
        yield running


class Shell:
    def __init__(self, locale, member, folder):
        self.find = ours_binary if locale else reference_binary
        self.variables = clean_environment({**(locale or {}), **PATIENT, "ETCDCTL_ENDPOINTS": member.client_url})
        self.folder = folder

    def start(self, *words, program="etcdctl", stdin=subprocess.PIPE, **variables):
        command, pipe = [self.find(program), *words], subprocess.PIPE
        env = self.variables | variables
        files = {"stdin": stdin, "stdout": pipe, "stderr": pipe}
        # In a new session, a prompt cannot reach the terminal of the developer.
        return subprocess.Popen(command, env=env, cwd=self.folder, start_new_session=True, **files)

    def run(self, *words, given=b"", fails=False, **options):
        """Return the output, or the errors of a command that must fail."""
        process = self.start(*words, **options)
        output, errors = process.communicate(given, timeout=PATIENCE_SECONDS)
        assert bool(process.returncode) == fails, errors
        return errors if fails else output

    def run_until(self, wanted, *words, given=b"", **variables):
        with self.start(*words, **variables) as process:
            try:
                process.stdin.write(given)
                process.stdin.flush()
                read_until(process, wanted)
            finally:
                process.kill()


def read_until(process, wanted):
    output = b""
    while wanted not in output:
        assert select.select([process.stdout], [], [], PATIENCE_SECONDS)[0], output
        output += (more := os.read(process.stdout.fileno(), 4096))
        assert more, output + process.stderr.read()


@pytest.fixture
def shell(locale, member, tmp_path):
    return Shell(locale, member, tmp_path)


def test_keys_and_values(shell):
    shell.run("put", b"a" + RAW, RAW)
    lines = b'ver("a%b") = "0"\n\nput b%b "%b\\xfe"\n\n\n' % (TEXT, RAW, TEXT)
    assert shell.run("txn", given=lines).startswith(b"SUCCESS")

    found = json.loads(shell.run("get", "a", "c", "-w", "json"))["kvs"]
    stored = [(b64decode(pair["key"]), b64decode(pair["value"])) for pair in found]
    assert stored == [(b"a" + RAW, RAW), (b"b" + RAW, TEXT + b"\xfe")]
    assert shell.run("get", b"a" + RAW) == b"a%b\n%b\n" % (RAW, RAW)
    assert b'"Value" : "%b\\xfe"' % TEXT in shell.run("get", b"b" + RAW, "-w", "fields")


def test_commands_of_watch_and_lock(shell):
    shell.run("put", b"w" + RAW, TEXT)
    script = b'printf "<%s|%s|%s>" "$0" "$OWN" "$ETCD_WATCH_VALUE"'
    wanted = b'<%b|%b|"%b">' % (RAW, RAW, TEXT)

    shell.run_until(wanted, "watch", "--rev=1", "--", "sh", "-c", script, RAW, OWN=RAW, ETCDCTL_WATCH_KEY=b"w" + RAW)
    line = b"watch --rev=1 w%b -- printf <%%s> %b\n" % (RAW, RAW)
    shell.run_until(b"<%b>" % RAW, "watch", "-i", given=line)
    output = shell.run("lock", b"l" + RAW, "--", "sh", "-c", 'printf "%s|%s" "$0" "$ETCD_LOCK_KEY"', RAW)
    assert output.startswith(b"%b|l%b/" % (RAW, RAW))
    assert b'exec: "%b"' % TEXT in shell.run("lock", "l", TEXT, fails=True)


def test_files_and_the_names_in_a_restore(shell):
    folder = os.fsencode(shell.folder)
    assert shell.run("snapshot", "save", RAW).endswith(b"Snapshot saved at %b\n" % RAW)
    assert os.listdir(folder) == [RAW]

    flags = [b"--name=" + TEXT, b"--initial-cluster=%b=http://localhost:2380" % TEXT, b"--initial-cluster-token=" + RAW]
    shell.run("snapshot", "restore", RAW, *flags, program="etcdutl" if shell.find is ours_binary else "etcdctl")

    (log,) = Path(os.fsdecode(folder + b"/%b.etcd/member/wal" % TEXT)).glob("*.wal")
    member_id = int.from_bytes(hashlib.sha1(b"http://localhost:2380" + RAW).digest()[:8])
    with log.open("rb") as file:
        assert b'{"id":%d,"peerURLs":["http://localhost:2380"],"name":"%b"}' % (member_id, TEXT) in file.read(4096)


def test_stores_and_backup_folders_under_such_a_name(shell, locale):
    if not locale:
        pytest.skip("upstream has neither")
    name = b"Z\xc3\xa4rich"  # printable in each of the locales

    def utl(*words):
        return shell.run(*words, program="etcdutl")

    saved = shell.run("snapshot", "save", "--keep=2", name).split()[-1]
    utl("snapshot", "restore", saved, b"--data-dir=" + RAW)
    data_dir = shell.folder / os.fsdecode(RAW)
    start_etcd(shell.folder, binary=ours_binary("etcd"), data_dir=data_dir).stop()

    assert b"store state: intact" in utl("inspect", RAW)
    utl("defrag", b"--data-dir=" + RAW)
    utl("snapshot", "restore", RAW, b"--data-dir=again" + RAW)


def test_ctrl_c_at_a_password_restores_the_echo(tmp_path):
    keyboard, terminal = pty.openpty()
    command = [ours_binary("etcdctl"), f"--endpoints=unix://{tmp_path}/none", "--user=root", "get", "k"]
    with (
        open(keyboard),
        open(terminal),
        subprocess.Popen(
            command, stdin=terminal, stdout=subprocess.PIPE, env=clean_environment(), start_new_session=True
        ) as asking,
    ):
        try:
            read_until(asking, b"Password: ")
            asking.send_signal(signal.SIGINT)
            assert asking.wait(PATIENCE_SECONDS) == -signal.SIGINT
        finally:
            asking.kill()
        assert termios.tcgetattr(terminal)[3] & termios.ECHO


def test_the_line_of_a_prompt_ends_before_the_next_output(tmp_path):
    keyboard, terminal = pty.openpty()
    limits = ["--dial-timeout=10ms", "--command-timeout=10ms"]
    command = [ours_binary("etcdctl"), f"--endpoints=unix://{tmp_path}/none", *limits, "--user=root", "get", "k"]
    files = {"stdin": terminal, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
    environment = clean_environment({"PYTHONUNBUFFERED": ""})
    with (
        open(keyboard, "wb", 0) as keys,
        open(terminal),
        subprocess.Popen(command, env=environment, start_new_session=True, **files) as asking,
    ):
        try:
            read_until(asking, b"Password: ")
            keys.write(b"secret\n")
            output, _ = asking.communicate(timeout=PATIENCE_SECONDS)
        finally:
            asking.kill()

    assert output.startswith(b"\n") and b"Error: " in output


def test_a_command_with_threads_asks_for_the_password_once(tmp_path):
    keyboard, terminal = pty.openpty()
    endpoints = f"--endpoints=unix://{tmp_path}/a,unix://{tmp_path}/b"
    limits = ["--dial-timeout=10ms", "--command-timeout=10ms"]
    command = [ours_binary("etcdctl"), endpoints, *limits, "--user=root", "endpoint", "health"]
    files = {"stdin": terminal, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    with (
        open(keyboard, "wb", 0) as keys,
        open(terminal),
        subprocess.Popen(command, env=clean_environment(), start_new_session=True, **files) as asking,
    ):
        try:
            read_until(asking, b"Password: ")
            keys.write(b"secret\n")
            output, errors = asking.communicate(timeout=PATIENCE_SECONDS)
        finally:
            asking.kill()

    assert b"Password" not in output
    assert errors.count(b"is unhealthy") == 2


def test_api_2(shell):
    def run(*words, **options):
        return shell.run(*PATIENT_V2, *words, ETCDCTL_API="2", **options)

    assert run("set", b"/" + TEXT, given=TEXT) == TEXT + b"\n"
    assert run("ls") == b"/%b\n" % TEXT
    run("role", "add", TEXT)
    assert TEXT in run("role", "list").split()
    run("set", b"/" + TEXT, TEXT)
    words = ["exec-watch", "--after-index=1", b"/" + TEXT, "--", "sh", "-c", 'echo "$ETCD_WATCH_KEY=$ETCD_WATCH_VALUE"']
    shell.run_until(b"/%b=%b\n" % (TEXT, TEXT), *PATIENT_V2, *words, ETCDCTL_API="2")


def test_passwords(shell, tmp_path):
    with start_etcd(tmp_path, binary=reference_binary("etcd"), flags=["--bcrypt-cost=4"]) as member:
        shell.variables["ETCDCTL_ENDPOINTS"] = member.client_url
        shell.run("user", "add", "root", "--interactive=false", given=TEXT + b"\n")
        assert shell.run("user", "add", b"%b:%b" % (TEXT, TEXT)) == b"User %b created\n" % TEXT
        shell.run("auth", "enable")
        assert shell.run("user", "list", ETCDCTL_USER=b"root:" + TEXT).split() == [TEXT, b"root"]

        keyboard, terminal = pty.openpty()
        with (
            open(keyboard, "wb", 0) as keys,
            open(terminal),
            shell.start("--user=root", "get", "k", stdin=terminal) as asking,
        ):
            try:
                read_until(asking, b"Password: ")
                wait_until(lambda: not termios.tcgetattr(terminal)[3] & termios.ECHO, "the input is hidden")
                keys.write(TEXT + b"\n")
                assert asking.wait(PATIENCE_SECONDS) == 0
            finally:
                asking.kill()
            assert termios.tcgetattr(terminal)[3] & termios.ECHO


@pytest.mark.parametrize(
    ("encoding", "word", "is_kept"),
    [
        ("GBK", "日本".encode("gbk"), True),
        ("EUC-JP", "日本".encode("euc_jp"), True),
        ("BIG5", b"ascii", True),
        ("BIG5", b"\xa2\xcc", False),
        ("GBK", b"\x80", False),
        ("EUC-JP", b"\x8f\xa2\xb7", False),
    ],
)
def test_an_argument_keeps_its_bytes_or_is_refused(encoding, word, is_kept, tmp_path):
    variables = clean_environment(make_locale(encoding, tmp_path))
    command = [ours_binary("etcdutl"), "snapshot", "status", word]

    errors = subprocess.run(command, env=variables, cwd=tmp_path, capture_output=True).stderr

    assert (word in errors, b"set PYTHONUTF8=1" in errors) == (is_kept, not is_kept)
