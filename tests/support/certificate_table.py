"""Certificates as the usual tools make them, and odd ones, each with Go's verdict. `openssl` writes the files."""

import os
import subprocess
from dataclasses import dataclass
from pathlib import Path

HOST = "localhost"
NAME = f"subjectAltName=DNS:{HOST}"
BOTH = "extendedKeyUsage=serverAuth,clientAuth"
SIGNS = "keyUsage=critical,digitalSignature,keyEncipherment"
NO_CA = "basicConstraints=critical,CA:FALSE"
IS_CA = "basicConstraints=critical,CA:TRUE"
IDS = "subjectKeyIdentifier=hash; authorityKeyIdentifier=keyid"
CA_ID = "subjectKeyIdentifier=hash"
USUAL_CA = f"{IS_CA}; keyUsage=critical,digitalSignature,keyCertSign; {CA_ID}"
EXCLUDES = "nameConstraints=critical,excluded;DNS:"
NOT_FOR_A = f"{IS_CA}; {EXCLUDES}a.test,excluded;URI:a.test,excluded;email:a.test"
KUBERNETES = f"basicConstraints=CA:FALSE; keyUsage=keyEncipherment,dataEncipherment; {BOTH}; {NAME}"
KEYS = {
    "ec": "-algorithm EC -pkeyopt ec_paramgen_curve:P-256",
    "ed448": "-algorithm ED448",
    "rsa": "-algorithm RSA -pkeyopt rsa_keygen_bits:2048",
    "rsa1024": "-algorithm RSA -pkeyopt rsa_keygen_bits:1024",
    "ed25519": "-algorithm ED25519",
}


@dataclass(frozen=True, kw_only=True)
class Recipe:
    """A certificate and its CA. Extensions are those of openssl, with `; ` between them. Key ids are off by default."""

    leaf: str = f"{NAME}; {BOTH}"
    ca: str = IS_CA
    key: str = "ec"
    ca_key: str = "ec"
    signing: str = ""
    subject: str = "node"
    host: str = HOST  # The name that is dialled.
    # An intermediate CA with the serial number 0x1000, "sent" with the certificate or "trusted" in the CA file.
    middle: str = ""
    middle_subject: str = "middle"
    revokes_0x1000: bool = False
    # Whether the CA file has another CA of the same name "before" or "after" it, or "only" that; or the CA "renewed".
    other_ca: str = ""
    # Go's verdicts; with `is_only_ours`, ours.
    as_server: bool = True
    as_client: bool = True
    # Why OpenSSL refuses it as a server although Go accepts it; and whether it does so as a client, too.
    limit: str = ""
    is_limit_for_clients: bool = True
    # Go refuses it, but it gives no more access, and releases have accepted it.
    is_only_ours: bool = False


NEVER = {"as_server": False, "as_client": False}
RECIPES = {
    "cfssl": Recipe(
        leaf=f"{SIGNS}; {BOTH}; {NO_CA}; {IDS}; {NAME}", ca=f"{IS_CA},pathlen:2; keyUsage=keyCertSign,cRLSign; {CA_ID}"
    ),
    "kubeadm": Recipe(
        leaf=f"{SIGNS}; {BOTH}; {NO_CA}; authorityKeyIdentifier=keyid; {NAME}",
        ca=f"{USUAL_CA}; subjectAltName=DNS:etcd-ca",
        key="rsa",
        ca_key="rsa",
    ),
    "openssl": Recipe(leaf=f"{IDS}; subjectAltName=IP:127.0.0.1", ca=f"{IS_CA}; {CA_ID}", host="127.0.0.1"),
    "kubernetes": Recipe(
        leaf=f"{KUBERNETES}; authorityKeyIdentifier=keyid,issuer:always", ca=f"{IS_CA}; {CA_ID}", key="rsa"
    ),
    "cert-manager": Recipe(
        leaf=f"{SIGNS}; {NO_CA}; authorityKeyIdentifier=keyid; subjectAltName=critical,DNS:{HOST}",
        ca=USUAL_CA,
        subject="",
    ),
    "step": Recipe(
        leaf=f"keyUsage=critical,digitalSignature; {BOTH}; {IDS}; {NAME}; 1.2.3.4=DER:61", ca=USUAL_CA, middle="sent"
    ),
    "ed25519": Recipe(key="ed25519", ca_key="ed25519"),
    "rsa-pss": Recipe(ca_key="rsa", signing="-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:32"),
    "version 1": Recipe(leaf="", ca="", as_server=False),
    "short wildcard": Recipe(leaf="subjectAltName=DNS:*.etcd", host="etcd-0.etcd"),
    "wildcard for two labels": Recipe(leaf="subjectAltName=DNS:*.etcd", host="a.b.etcd", as_server=False),
    "partial wildcard": Recipe(leaf="subjectAltName=DNS:etcd-*.etcd", host="etcd-0.etcd", as_server=False),
    "common name alone": Recipe(leaf=BOTH, subject=HOST, as_server=False),
    "another address": Recipe(leaf="subjectAltName=IP:10.0.0.1,DNS:127.0.0.1", host="127.0.0.1", as_server=False),
    "only for servers": Recipe(leaf=f"{NAME}; extendedKeyUsage=serverAuth", as_client=False),
    "only for clients": Recipe(leaf=f"{NAME}; extendedKeyUsage=clientAuth", as_server=False),
    "CA only for servers": Recipe(
        leaf=KUBERNETES, key="rsa", ca=f"{IS_CA}; extendedKeyUsage=serverAuth", as_client=False
    ),
    "revoked number of a trusted CA": Recipe(middle="trusted", revokes_0x1000=True),
    "revoked number of a sent CA": Recipe(middle="sent", revokes_0x1000=True, as_client=False),
    "old CA first": Recipe(other_ca="before"),
    "new CA first": Recipe(other_ca="after"),
    "another CA of that name": Recipe(other_ca="only", **NEVER),
    "CA without constraints": Recipe(ca="keyUsage=keyCertSign", is_only_ours=True),
    "CA that is none": Recipe(ca=NO_CA, **NEVER),
    "CA that may not sign": Recipe(ca=f"{IS_CA}; keyUsage=digitalSignature", **NEVER),
    "CA for other names": Recipe(ca=f"{IS_CA}; nameConstraints=critical,permitted;DNS:example", **NEVER),
    "path too long": Recipe(ca=f"{IS_CA},pathlen:0", middle="sent", **NEVER),
    "unknown critical extension": Recipe(leaf=f"{NAME}; 1.2.3.4=critical,DER:0500", **NEVER),
    "wildcard over an excluded name": Recipe(
        leaf="subjectAltName=DNS:*.etcd.test", ca=f"{IS_CA}; {EXCLUDES}A.etcd.test", host="a.etcd.test", **NEVER
    ),
    "wildcard beside an excluded name": Recipe(
        leaf="subjectAltName=DNS:*.etcd.test", ca=f"{IS_CA}; {EXCLUDES}a.other.test", host="a.etcd.test"
    ),
    "excluded name with a final dot": Recipe(leaf=f"{NAME},DNS:a.test.", ca=NOT_FOR_A, **NEVER),
    "URI below an excluded name": Recipe(leaf=f"{NAME},URI:spiffe://x.A.test:1/x", ca=NOT_FOR_A, **NEVER),
    "email below an excluded name": Recipe(leaf=f"{NAME},email:x@x.a.test", ca=NOT_FOR_A, **NEVER),
    "names beside excluded ones": Recipe(
        leaf=f"{NAME},URI:spiffe://ba.test/x.a.test,email:a.test@ba.test", ca=NOT_FOR_A
    ),
    "path too long by a CA of the same name": Recipe(
        leaf=f"{NAME}; {IDS}", ca=f"{IS_CA},pathlen:0; {CA_ID}", middle="sent", middle_subject="ca", **NEVER
    ),
    "path of the full length": Recipe(ca=f"{IS_CA},pathlen:1", middle="sent"),
    # The library `cryptography` cannot parse these two.
    "path length in a leaf": Recipe(leaf=f"{NAME}; basicConstraints=CA:FALSE,pathlen:0"),
    "default written out": Recipe(leaf=f"{NAME}; basicConstraints=DER:3003010100"),
    "sha-224": Recipe(signing="-sha224", is_only_ours=True),
    "sha-3": Recipe(ca_key="rsa", signing="-sha3-256", is_only_ours=True),
    "ed448": Recipe(ca_key="ed448", is_only_ours=True),
    "rsa-pss with the longest salt": Recipe(
        ca_key="rsa", signing="-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:max", is_only_ours=True
    ),
    "negative serial number": Recipe(signing="-set_serial -5", is_only_ours=True),
    "any usage": Recipe(
        leaf=f"{NAME}; extendedKeyUsage=anyExtendedKeyUsage", limit="purpose", is_limit_for_clients=False
    ),
    "subject of its CA": Recipe(subject="ca", limit="self-signed"),
    "small key of the CA": Recipe(ca_key="rsa1024", limit="too weak"),
    "serial number of a renewed CA": Recipe(
        leaf=f"{NAME}; authorityKeyIdentifier=issuer:always", other_ca="renewed", limit="issuer"
    ),
}


def openssl(folder: Path, arguments: str) -> None:
    command = ["openssl", *arguments.split()]
    # Otherwise `x509` spends most of its time on loading the system's CAs.
    environment = {**os.environ, "SSL_CERT_FILE": os.devnull}
    done = subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr


def issue(folder, name, extensions, *, subject, issuer="", key="ec", options=""):
    """Write NAME.pem, and NAME.key if it is missing; return the certificate. Without an issuer it signs itself."""
    if not (folder / f"{name}.key").exists():
        openssl(folder, f"genpkey {KEYS[key]} -out {name}.key")
    if extensions:
        no_ids = [f"{whose}KeyIdentifier=none" for whose in ("subject", "authority") if f"{whose}Key" not in extensions]
        (folder / "extensions").write_text("\n".join([*no_ids, *extensions.split("; ")]))
        options += " -extfile extensions"
    openssl(folder, f"req -new -key {name}.key -subj /{subject and 'CN=' + subject} -out request")
    signer = f"-CA {issuer}.pem -CAkey {issuer}.key" if issuer else f"-key {name}.key"
    openssl(folder, f"x509 -req -in request -days 9 {signer} {options} -out {name}.pem")
    return (folder / f"{name}.pem").read_text()


def write_files(folder: Path, recipe: Recipe) -> None:
    """Write node.pem, node.key, trusted.pem and crl.der."""
    trusted = issue(folder, "ca", recipe.ca, subject="ca", key=recipe.ca_key)
    middle_extensions = USUAL_CA + ("; authorityKeyIdentifier=keyid" if CA_ID in recipe.ca else "")
    middle = recipe.middle and issue(
        folder, "middle", middle_extensions, subject=recipe.middle_subject, issuer="ca", options="-set_serial 0x1000"
    )
    issuer = "middle" if middle else "ca"
    node = issue(
        folder, "node", recipe.leaf, subject=recipe.subject, issuer=issuer, key=recipe.key, options=recipe.signing
    )
    (folder / "node.pem").write_text(node + (middle if recipe.middle == "sent" else ""))
    if recipe.other_ca:
        other = issue(folder, "ca" if recipe.other_ca == "renewed" else "other", recipe.ca, subject="ca")
        trusted = {"before": other + trusted, "after": trusted + other}.get(recipe.other_ca, other)
    (folder / "trusted.pem").write_text((middle if recipe.middle == "trusted" else "") + trusted)
    revoked = "R\t491231000000Z\t200101000000Z\t1000\tunknown\t/CN=gone\n"
    (folder / "index").write_text(revoked if recipe.revokes_0x1000 else "")
    (folder / "number").write_text("01")
    (folder / "config").write_text(
        "[ca]\ndefault_ca=own\n[own]\ndatabase=index\ndefault_md=default\ncrlnumber=number\n"
    )
    openssl(folder, f"ca -gencrl -config config -crldays 9 -cert {issuer}.pem -keyfile {issuer}.key -out crl.pem")
    openssl(folder, "crl -in crl.pem -outform DER -out crl.der")


def trust(folder, certificate):
    with (folder / "trusted.pem").open("a") as file:
        file.write(certificate)


def prepare(folder, recipe):
    """Write the recipe's files, and plain.pem, which all accept, for the other side of a connection."""
    write_files(folder, recipe)
    trust(folder, issue(folder, "plain-ca", IS_CA, subject="plain-ca"))
    kind = "IP" if recipe.host[0].isdigit() else "DNS"
    issue(folder, "plain", f"subjectAltName={kind}:{recipe.host}", subject="plain", issuer="plain-ca")
