"""--auth-token. The texts are those of the real etcd."""

import base64
import hmac
import time
from pathlib import Path
from typing import Any

import jwt
import pytest
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat, PublicFormat

from etcdkit.base.behavior import V3_5, V3_6, V3_7
from etcdkit.base.log import silent_logger
from etcdkit.state.auth.jwt_tokens import JwtTokens, VerifyOnly
from etcdkit.state.auth.token_options import TokenOptionsError, make_tokens
from etcdkit.state.auth.tokens import NoTokens, SimpleTokens, Tokens
from tests.unit.state.auth.jwt_secrets import make_key

INVALID = "auth: invalid auth options"
NO_PEM = "Invalid Key: Key must be a PEM encoded PKCS1 or PKCS8 key"


def make(text: str) -> Tokens:
    return make_tokens(text, ttl_seconds=300, clock=lambda: 0.0, log=silent_logger(), wall_seconds=lambda: 4e9)


def write_keys(folder: Path, key: Any, name: str) -> tuple[Path, Path]:
    private, public = folder / f"{name}.key", folder / f"{name}.pub"
    private.write_bytes(key.private_bytes(Encoding.PEM, PrivateFormat.TraditionalOpenSSL, NoEncryption()))
    public.write_bytes(key.public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo))
    return private, public


def test_simple_and_none() -> None:
    assert isinstance(make("simple"), SimpleTokens)
    assert isinstance(make("simple,what=ever"), SimpleTokens)
    assert isinstance(make(""), NoTokens)


@pytest.mark.parametrize(
    ("text", "refusal"),
    [
        ("jwt", INVALID),
        ("jwt,a", INVALID),
        ("jwt,ttl=1m,ttl=2m", INVALID),
        ("jwt,sign-method=RS257", INVALID),
        ("jwt,sign-method=EdDSA", "auth: missing key data"),
        ("jwt,sign-method=HS256,ttl=soon", INVALID),
        ("jwt,sign-method=RS256,priv-key=/nowhere", INVALID),
        ("other", INVALID),
        ("jwt,sign-method=RS256", "auth: missing key data"),
        ("jwt,sign-method=HS256", "auth: missing key data"),
        ("jwt,sign-method=none", "unsupported signing method: *jwt.signingMethodNone"),
    ],
)
def test_what_is_refused(text: str, refusal: str) -> None:
    with pytest.raises(TokenOptionsError) as caught:
        make(text)
    assert str(caught.value) == refusal


def test_keys_that_are_none(tmp_path: Path) -> None:
    noise = tmp_path / "noise"
    noise.write_text("no key")
    for options in (f"RS256,priv-key={noise}", f"ES256,pub-key={noise}"):
        with pytest.raises(TokenOptionsError) as caught:
            make(f"jwt,sign-method={options}")
        assert str(caught.value) == NO_PEM


@pytest.mark.parametrize("method", ["RS256", "PS384", "ES256", "HS512"])
def test_tokens_of_each_family(tmp_path: Path, method: str) -> None:
    key = ec.generate_private_key(ec.SECP256R1()) if method == "ES256" else rsa.generate_private_key(65537, 2048)
    private, public = write_keys(tmp_path, key, "one")
    if method == "HS512":
        private.write_bytes(b"a secret of some length, so that nobody can guess it and nobody complains about it.")
        public = private
    signer, verifier = (
        make(f"jwt,sign-method={method},priv-key={private}"),
        make(f"jwt,sign-method={method},priv-key={private},pub-key={public}"),
    )
    assert isinstance(signer, JwtTokens)
    auth_info = verifier.find(signer.assign(b"u", 5, b"", 1), 9)

    assert auth_info is not None and (auth_info.username, auth_info.revision) == (b"u", 5)


def test_with_a_public_key_one_can_only_verify(tmp_path: Path) -> None:
    private, public = write_keys(tmp_path, rsa.generate_private_key(65537, 2048), "one")
    other, _ = write_keys(tmp_path, rsa.generate_private_key(65537, 2048), "other")
    verifier = make(f"jwt,sign-method=RS256,pub-key={public}")

    assert verifier.find(make(f"jwt,sign-method=RS256,priv-key={private}").assign(b"u", 5, b"", 1), 5) is not None
    assert verifier.find(make(f"jwt,sign-method=RS256,priv-key={other}").assign(b"u", 5, b"", 1), 5) is None
    with pytest.raises(VerifyOnly):
        verifier.assign(b"u", 5, b"", 1)
    with pytest.raises(TokenOptionsError, match="public and private keys don't match"):
        make(f"jwt,sign-method=RS256,pub-key={public},priv-key={other}")
    with pytest.raises(TokenOptionsError, match="not a valid ECDSA"):
        make(f"jwt,sign-method=ES256,pub-key={public}")


def test_tokens_of_eddsa(tmp_path):
    key = ed25519.Ed25519PrivateKey.generate()
    other, public = write_keys(tmp_path, ec.generate_private_key(ec.SECP256R1()), "a")
    private = tmp_path / "ed.key"
    private.write_bytes(key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()))
    public.write_bytes(key.public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo))
    token = make(f"jwt,sign-method=EdDSA,priv-key={private}").assign(b"u", 5, b"", 1)

    assert make(f"jwt,sign-method=EdDSA,pub-key={public}").find(token, 5).username == b"u"
    with pytest.raises(TokenOptionsError, match="key is not a valid Ed25519 private key"):
        make(f"jwt,sign-method=EdDSA,priv-key={other}")


def test_a_token_that_names_the_entry_before_its_own_is_awaited_until_its_own():
    issuer, other = (make_tokens("simple", ttl_seconds=9, clock=float, log=silent_logger()) for _ in "ab")
    token = issuer.assign(b"u", 5, b"letters", 8)

    assert (token, other.pending_index(token)) == (b"letters.7", 8)


def test_the_secret_of_hs_may_be_any_file(tmp_path):
    """etcd's own tests use a PEM key as the secret."""
    private, _ = write_keys(tmp_path, ec.generate_private_key(ec.SECP256R1()), "a")
    tokens = make(f"jwt,sign-method=HS256,priv-key={private}")
    token = tokens.assign(b"root", 3, b"", 0)
    signed, _, signature = token.rpartition(b".")

    assert base64.urlsafe_b64decode(signature + b"=") == hmac.digest(private.read_bytes(), signed, "sha256")
    assert tokens.find(token, 3).username == b"root"
    assert tokens.find(signed + b"." + b"A" * 43, 3) is None


def test_a_key_that_cannot_sign_is_refused_at_the_start(tmp_path):
    private, _ = write_keys(tmp_path, rsa.generate_private_key(65537, 1024), "short")
    with pytest.raises(TokenOptionsError, match=f"the key {private} cannot sign with PS512"):
        make(f"jwt,sign-method=PS512,priv-key={private}")


def test_a_key_of_another_curve_is_refused_at_the_start_or_signs(tmp_path):
    """Older versions of PyJWT sign with it."""
    private, _ = write_keys(tmp_path, ec.generate_private_key(ec.SECP384R1()), "p384")
    try:
        tokens = make(f"jwt,sign-method=ES256,priv-key={private}")
    except TokenOptionsError as error:
        assert f"the key {private} cannot sign with ES256" in str(error)
    else:
        assert tokens.find(tokens.assign(b"root", 3, b"", 0), 3).username == b"root"


def test_key_files_as_an_editor_saved_them(tmp_path):
    paths = write_keys(tmp_path, ec.generate_private_key(ec.SECP256R1()), "a")
    for path in paths:
        path.write_bytes(path.read_text().replace("\n", "\r\n\r\n").encode("utf-8-sig"))
    tokens = make(f"jwt,sign-method=ES256,priv-key={paths[0]},pub-key={paths[1]}")

    assert tokens.find(tokens.assign(b"root", 3, b"", 0), 3).username == b"root"


def test_a_key_file_in_utf_16_is_refused_by_name(tmp_path):
    private, _ = write_keys(tmp_path, ec.generate_private_key(ec.SECP256R1()), "a")
    private.write_text(private.read_text(), "utf-16")

    with pytest.raises(TokenOptionsError) as refused:
        make(f"jwt,sign-method=ES256,priv-key={private}")
    assert refused.value.detail == f"{private} is not in UTF-8; save it as UTF-8"


def test_key_files_in_quotes(tmp_path):
    paths = write_keys(tmp_path, ec.generate_private_key(ec.SECP256R1()), "a")
    for path in paths:
        path.write_text(f'"{path.read_text().strip()}"')
    tokens = make(f"jwt,sign-method=ES256,priv-key={paths[0]},pub-key={paths[1]}")

    assert tokens.find(tokens.assign(b"root", 3, b"", 0), 3).username == b"root"


@pytest.mark.parametrize(("behavior", "is_taken"), [(V3_5, False), (V3_6, True), (V3_7, True)])
def test_a_token_of_an_issuer_whose_clock_is_ahead(tmp_path, behavior, is_taken):
    secret, soon = b"s" * 32, int(time.time()) + 3600
    (tmp_path / "secret").write_bytes(secret)
    text = f"jwt,sign-method=HS256,priv-key={tmp_path}/secret"
    checks = behavior.checks_token_issue_time
    tokens = make_tokens(text, ttl_seconds=9, clock=float, log=silent_logger(), checks_issue_time=checks)

    def find(**times):
        return tokens.find(jwt.encode({"username": "u", "revision": 5, **times}, make_key(secret)).encode(), 5)

    assert (find(iat=soon) is not None) == is_taken
    assert find(nbf=soon) is None
