"""Scenarios with the same calls over TLS, and with a user's token.

    OverTls         with new certificates, the same files for both contenders
    WithTokens      two new members in turn, one without authentication and one with it: shows the cost of tokens

The user is not root: a role grants it the one key. Certificates and token keys are created for each measurement; the
key for JSON Web Tokens has 2,048 bits, as in etcd's documentation.
"""

import dataclasses
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import rsa

from benchmarks import messages
from benchmarks.access import OPEN, Access
from benchmarks.member import Contender, Member, running_member
from benchmarks.requests import H2loadReads, H2loadWrites
from benchmarks.scenario import CHECK_SECONDS_MAX, Row, Sample, Workbench, asking
from etcdkit.pb import auth_pb2, rpc_pb2
from etcdkit.throwaway.certificates import Certificates

ROOT: Final = b"root"
USER: Final = b"bench"
PASSWORD: Final = b"no secret"
RSA_BITS: Final = 2048
RSA_EXPONENT: Final = 65537


@dataclass(frozen=True, slots=True, kw_only=True)
class OverTls:
    """Calls over https."""

    calls: H2loadWrites | H2loadReads
    rounds_max: None = None

    @property
    def rows(self) -> tuple[Row, ...]:
        return self.calls.rows

    def measure(self, bench: Workbench, contender: Contender) -> dict[str, Sample]:
        with bench.fresh_folder() as folder, running_member(contender, folder, over_tls(folder)) as member:
            return self.calls.measure_on(bench, member)


def over_tls(folder: Path) -> Access:
    """Create a CA and a server certificate in `folder`."""
    files = Certificates(folder)
    return Access(flags=tuple(files.flags), authority=files.ca)


def with_client_certificates(folder: Path) -> Access:
    """Create the files for TLS on the client port and the peer port; both ask for a certificate."""
    files = Certificates(folder)
    settings = (f"cert-file={files.cert}", f"key-file={files.key}", f"trusted-ca-file={files.ca}", "client-cert-auth")
    flags = tuple(f"--{port}{setting}" for port in ("", "peer-") for setting in settings)
    return Access(flags=flags, authority=files.ca, identity=(files.cert, files.key), peer_scheme="https")


@dataclass(frozen=True, slots=True, kw_only=True)
class WithTokens:
    """Calls with a user's token, and their rate relative to calls without one."""

    calls: H2loadWrites
    share: Row
    is_jwt: bool
    rounds_max: None = None

    @property
    def rows(self) -> tuple[Row, ...]:
        return (*self.calls.rows, self.share)

    def measure(self, bench: Workbench, contender: Contender) -> dict[str, Sample]:
        name = self.calls.row.name
        with bench.fresh_member(contender) as member:
            without = self.calls.measure_on(bench, member)[name]
        with bench.fresh_folder() as folder:
            access = with_jwt(folder) if self.is_jwt else OPEN
            with running_member(contender, folder, access) as member:
                log_in(member)
                sample = self.calls.measure_on(bench, member)[name]
        return {name: sample, self.share.name: Sample(value=sample.value / without.value)}


def with_jwt(folder: Path) -> Access:
    """Create the token keys in `folder`."""
    key = rsa.generate_private_key(RSA_EXPONENT, RSA_BITS)
    private, public = folder / "private.pem", folder / "public.pem"
    pem = serialization.Encoding.PEM
    private.write_bytes(
        key.private_bytes(pem, serialization.PrivateFormat.TraditionalOpenSSL, serialization.NoEncryption())
    )
    public.write_bytes(key.public_key().public_bytes(pem, serialization.PublicFormat.SubjectPublicKeyInfo))
    return Access(flags=(f"--auth-token=jwt,pub-key={public},priv-key={private},sign-method=RS256,ttl=1h",))


def log_in(member: Member) -> None:
    """Enable authentication; from here on the calls come from a user who may read and write the one key."""
    permission = auth_pb2.Permission(permType=auth_pb2.Permission.READWRITE, key=messages.KEY)
    with asking(member) as channel:
        for path, request in (
            (b"UserAdd", rpc_pb2.AuthUserAddRequest(name=ROOT, password=PASSWORD)),
            (b"UserGrantRole", rpc_pb2.AuthUserGrantRoleRequest(user=ROOT, role=ROOT)),
            (b"UserAdd", rpc_pb2.AuthUserAddRequest(name=USER, password=PASSWORD)),
            (b"RoleAdd", rpc_pb2.AuthRoleAddRequest(name=USER)),
            (b"RoleGrantPermission", rpc_pb2.AuthRoleGrantPermissionRequest(name=USER, perm=permission)),
            (b"UserGrantRole", rpc_pb2.AuthUserGrantRoleRequest(user=USER, role=USER)),
            (b"AuthEnable", rpc_pb2.AuthEnableRequest()),
        ):
            channel.unary(messages.AUTH_PATH + path, request.SerializeToString(), CHECK_SECONDS_MAX)
        login = rpc_pb2.AuthenticateRequest(name=USER, password=PASSWORD)
        answer = channel.unary(messages.AUTH_PATH + b"Authenticate", login.SerializeToString(), CHECK_SECONDS_MAX)
    token = rpc_pb2.AuthenticateResponse.FromString(answer).token
    member.access = dataclasses.replace(member.access, token=token)
