"""The file of contexts, and what the Python client takes from it."""

import os
import ssl
import warnings

import pytest

from etcdkit import AsyncClient, Client
from etcdkit.cli.common import flags
from etcdkit.cli.etcdctl.table import GLOBAL_FLAGS
from etcdkit.client import contexts
from etcdkit.client.contexts import ContextFile, read_context

PROD = '[prod]\nendpoints = ["a:1", "b:2"]\n'
SECRET = "hunter2"


@pytest.fixture
def write(tmp_path, monkeypatch):
    """Saves the file, and returns its path. No variable of etcdctl is set."""
    for name in [name for name in os.environ if name.startswith("ETCDCTL_")]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    monkeypatch.setenv("HOME", str(tmp_path / "me"))
    path = tmp_path / "etcdkit/contexts.toml"
    path.parent.mkdir()

    def save(content, mode=0o600):
        path.write_bytes(content.encode() if isinstance(content, str) else content)
        path.chmod(mode)
        return path

    return save


def read(name="prod", given=(), warn=pytest.fail):
    return read_context(name, given, os.environ, warn)


def test_the_keys_are_the_global_flags():
    kinds = {
        contexts._BOOLEAN: flags.BOOL,
        contexts._NUMBER: flags.INT,
        contexts._DURATION: flags.DURATION,
        contexts._ENDPOINTS: flags.STRINGS,
    }
    ours = {key: kinds.get(kind, flags.STRING) for key, kind in contexts.KINDS.items()}

    assert ours == {flag.name: flag.kind for flag in GLOBAL_FLAGS} | {"password-file": flags.STRING}


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig"])
def test_the_password_comes_from_a_file(write, encoding):
    path = write(f'{PROD}user = "app"\npassword-file = "secret"', mode=0o644)
    (path.parent / "secret").write_bytes("zoë: 1\r\n".encode(encoding))
    (path.parent / "secret").chmod(0o600)

    assert read() == {"endpoints": "a:1,b:2", "user": "app", "password": "zoë: 1"}
    assert Client(context="prod").options.password == "zoë: 1".encode()


@pytest.mark.parametrize(
    ("content", "text"), [(None, "no such file"), (b"\n", "empty"), (b"zo\xeb", "as UTF-8"), (b"a\0", "as UTF-8")]
)
def test_a_bad_password_file_matters_only_if_it_is_needed(write, content, text):
    path = write(f'{PROD}user = "app"\npassword-file = "secret"')
    if content is not None:
        (path.parent / "secret").write_bytes(content)

    with pytest.raises(ValueError, match=f"context 'prod': password-file.*{text}"):
        read()
    assert "password" not in {*read(given=["user"]), *read(given=["password"])}


def test_a_context_has_one_password(write):
    write(f'{PROD}user = "app:{SECRET}"\npassword-file = "secret"')

    with pytest.raises(ValueError, match="both a password and password-file"):
        read()


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig"])
@pytest.mark.parametrize("newline", ["\n", "\r\n"])
def test_the_file_is_read_as_editors_save_it(write, encoding, newline):
    write(f'{PROD}user = "zoë:a:b "\nhex = true\nmax-recv-bytes = 1_000'.replace("\n", newline).encode(encoding))

    assert read() == {
        "endpoints": "a:1,b:2",
        "user": "zoë",
        "password": "a:b ",
        "hex": "true",
        "max-recv-bytes": "1000",
    }


@pytest.mark.parametrize("encoding", ["cp1252", "utf-16", "utf-16-be", "utf-32"])
def test_another_encoding_is_refused(write, encoding):
    write(f'{PROD}password = "{SECRET}é"'.encode(encoding))

    with pytest.raises(ValueError, match=r"contexts\.toml is not in UTF-8; save it as UTF-8$"):
        read()


@pytest.mark.parametrize(
    ("content", "text"),
    [
        (f'{PROD}pasword = "{SECRET}"', "context 'prod': unknown key 'pasword'; did you mean 'password'?"),
        (f'{PROD}DIAL_TIMEOUT = "1s"', "did you mean 'dial-timeout'?"),
        (f'{PROD}context = "other"', "unknown key 'context'"),
        (f"{PROD}password = {SECRET}", "line 3"),
        (f'{PROD}password = "{SECRET}\n', "line 3"),
        (f'{PROD}password = ["{SECRET}"]', "password must be a text in quotes"),
        (f"{PROD}password = 1234", "password must be a text in quotes"),
        (f'{PROD}insecure-skip-tls-verify = "false"', "must be true or false"),
        (f"{PROD}max-recv-bytes = true", "must be a number"),
        (f"{PROD}max-recv-bytes = -1", "must be a number"),
        (f"{PROD}dial-timeout = 5", "must be a duration"),
        (f'{PROD}dial-timeout = "{SECRET}"', "must be a duration"),
        (f'{PROD}cacert = ""', "cacert is empty"),
        (f'{PROD}cacert = "certs\\new.pem"', "single quotes if it has a backslash"),
        (f"{PROD}{PROD}", "twice"),
        ("[prod]\nendpoints = [2379]", "endpoints must be a list"),
        ('[prod]\nendpoints = "a:1,,b:2"', "endpoints must be a list"),
        ("[prod]\nendpoints = []", "endpoints is empty"),
        (f'[prod]\nuser = "root:{SECRET}"', "needs endpoints or discovery-srv"),
        (f'password = "{SECRET}"\n{PROD}', "'password' is outside of a context"),
        ('[prod.eu]\nendpoints = "a:1"', "a name with a dot needs quotes"),
        ("[Prod]\n[dev]", "unknown context 'prod'; did you mean 'Prod'?"),
        ("[dev]\n[test]", "unknown context 'prod'; known: 'dev', 'test'"),
        pytest.param("#" * (contexts.FILE_BYTES_MAX + 1), "larger than", id="large"),
        pytest.param("[a]\n" + "a." * 3000 + "a = 1", "line 2 has a name with more than 16 dots", id="dots"),
        pytest.param("a = {" + """ "a" . 'b'.""" * 3000 + "a = 1}", "more than 16 dots", id="quoted dots"),
    ],
)
def test_a_mistake_is_named_without_its_value(write, content, text):
    path = write(content)

    with pytest.raises(ValueError) as raised:
        read()

    message = str(raised.value)
    assert message.startswith(f"{path}: ") and text in message and SECRET not in message


def test_paths_start_beside_the_file_even_if_it_is_a_link(write, tmp_path):
    path = write('[prod]\nendpoints = "unix://a.sock, unixs:///b"\ncacert = "ca.pem"\ncert = "~/c"\nkey = "/k"')
    path.symlink_to(path.rename(tmp_path / "dotfile"))

    assert read() == {
        "endpoints": f"unix://{path.parent}/a.sock,unixs:///b",
        "cacert": f"{path.parent}/ca.pem",
        "cert": f"{tmp_path}/me/c",
        "key": "/k",
    }


@pytest.mark.parametrize("folder", ["", "."])
def test_the_working_directory_chooses_no_file(write, tmp_path, monkeypatch, folder):
    write(PROD)
    monkeypatch.chdir(tmp_path)

    with pytest.raises(ValueError, match=f"{tmp_path}/me/.config/etcdkit/contexts.toml: no such file"):
        ContextFile({"XDG_CONFIG_HOME": folder})


@pytest.mark.parametrize(
    ("line", "mode", "warns"),
    [
        ('password = "x"', 0o604, True),
        ('user = "a:x"', 0o640, True),
        ('auth-jwt-token = "x"', 0o644, True),
        ('password = "x"', 0o600, False),
        ('user = "a"', 0o644, False),
    ],
)
def test_a_secret_that_others_can_read_gets_a_warning(write, line, mode, warns):
    write(f"{PROD}[other]\n{line}", mode)
    notes = []

    read(warn=notes.append)

    assert ["chmod 600" in note for note in notes] == [True] * warns


@pytest.mark.parametrize(
    ("given", "dropped"),
    [
        ("user", "user password auth-jwt-token"),
        ("password", "password auth-jwt-token"),
        ("cert", "cert key"),
        ("cacert", "insecure-skip-tls-verify"),
        ("discovery-srv", "endpoints"),
        ("endpoints", "endpoints"),
    ],
)
def test_a_flag_replaces_the_keys_that_belong_to_it(write, given, dropped):
    write(f'{PROD}user = "a:b"\nauth-jwt-token = "t"\ncert = "c"\nkey = "k"\ninsecure-skip-tls-verify = true')

    assert read().keys() - read(given=[given]).keys() == set(dropped.split())


@pytest.mark.parametrize("kind", [Client, AsyncClient])
def test_a_client_takes_the_context_instead_of_the_variables(write, monkeypatch, kind):
    write(f'{PROD}command-timeout = "1m"\nwrite-out = "json"')
    monkeypatch.setenv("ETCDCTL_USER", f"other:{SECRET}")
    monkeypatch.setenv("ETCDCTL_INSECURE_SKIP_TLS_VERIFY", "true")

    with pytest.warns(
        UserWarning, match="^context 'prod' ignores ETCDCTL_INSECURE_SKIP_TLS_VERIFY, ETCDCTL_USER$"
    ) as got:
        found = kind(context="prod").options

    assert (found.endpoints, found.user, found.ssl_context, found.timeout) == (("a:1", "b:2"), b"", None, 60)
    assert got[0].filename == __file__


def test_a_context_from_the_variable_is_refused_beside_other_endpoints(write, monkeypatch):
    write(PROD)
    monkeypatch.setenv("ETCDCTL_CONTEXT", "prod")
    assert Client(context="prod").options.endpoints == ("a:1", "b:2")

    monkeypatch.setenv("ETCDCTL_ENDPOINTS", "staging:1")
    with pytest.raises(ValueError, match="ETCDCTL_CONTEXT is set together with ETCDCTL_ENDPOINTS"):
        Client(context="prod")


@pytest.mark.parametrize("servers", [{"endpoints": "b:2,c:3"}, {"discovery_srv": "x.test"}])
def test_a_context_from_the_environment_gives_its_password_only_to_its_servers(write, monkeypatch, servers):
    write(f'{PROD}user = "app:{SECRET}"')
    monkeypatch.setattr("etcdkit.client.options.find_urls", lambda *_, **__: ["c:3"])
    assert Client(**servers, context="prod").options.password == SECRET.encode()  # the caller has named both

    monkeypatch.setenv("ETCDCTL_CONTEXT", "prod")
    with pytest.raises(ValueError, match="context 'prod' is set in ETCDCTL_CONTEXT, and does not name these servers"):
        Client(**servers, context="prod")
    assert Client(**servers, context="prod", password="own").options.password == b"own"
    assert Client("b:2", context="prod").options.password == SECRET.encode()

    monkeypatch.setenv("ETCDKIT_INHERITED_CONTEXT", "prod")
    with pytest.raises(ValueError, match="context 'prod' is inherited from etcdctl, and does not name these servers"):
        Client(**servers, context="prod")
    for endpoints in (None, "http://b:2"):
        assert Client(endpoints, context="prod").options.password == SECRET.encode()


def test_arguments_override_the_context(write):
    write(f'{PROD}user = "app:secret"\ncommand-timeout = "1m"\ninsecure-transport = false')
    own = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)

    found = Client("c:3", context="prod", password="new", timeout=5.0).options
    assert (found.endpoints, found.user, found.password, found.timeout) == (("c:3",), b"app", b"new", 5)
    assert found.ssl_context.check_hostname
    found = Client(context="prod", user="me", ssl_context=own).options
    assert (found.user, found.password, found.ssl_context) == (b"me", b"", own)


def test_endpoints_override_the_servers_of_a_domain_but_not_their_name(write, monkeypatch):
    write('[prod]\ndiscovery-srv = "x.test"\ninsecure-discovery = false')
    monkeypatch.setattr("etcdkit.client.options.find_urls", lambda domain, *_, **__: [f"https://{domain}:1"])

    assert Client(context="prod").options.endpoints == ("https://x.test:1",)
    found = Client("c:3", context="prod").options
    assert (found.endpoints, found.server_name) == (("c:3",), "x.test") and found.ssl_context


def test_a_client_refuses_what_it_cannot_follow(write):
    write(f'{PROD}auth-jwt-token = "t"')

    with pytest.raises(ValueError, match="auth-jwt-token, which only etcdctl supports"):
        Client(context="prod")
    with pytest.raises(ValueError, match="unknown context ''"):
        Client(context="")
    with pytest.raises(TypeError, match="goes into ssl_context"):
        Client(context=ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT))


def test_the_variable_changes_no_client(write, monkeypatch):
    write(PROD)
    monkeypatch.setenv("ETCDCTL_CONTEXT", "prod")
    monkeypatch.setenv("ETCDCTL_ENDPOINTS", "c:3")

    with pytest.raises(ValueError, match="ETCDCTL_CONTEXT is set"):
        Client()
    with warnings.catch_warnings(action="error"):
        assert Client("d:4").options.endpoints == ("d:4",)


def test_a_password_file_that_others_can_read_causes_a_warning(write):
    password = write(f'{PROD}user = "app"\npassword-file = "password"').with_name("password")
    password.write_text(SECRET)
    password.chmod(0o644)
    warned = []

    assert read(warn=warned.append)["password"] == SECRET
    assert warned == [f"{password} has a password, and other users can read it; restrict it with chmod 600"]
    password.chmod(0o600)
    assert read()["password"] == SECRET
