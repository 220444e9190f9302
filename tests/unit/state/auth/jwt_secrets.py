"""Secrets for PyJWT, which warns of plain bytes from 2.16 on."""

import jwt
from jwt.utils import base64url_encode


def make_key(secret, algorithm="HS256"):
    return jwt.PyJWK({"kty": "oct", "k": base64url_encode(secret).decode()}, algorithm)
