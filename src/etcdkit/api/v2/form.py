"""Form parser: reads parameters from the query and from a form in the body, as Go's net/http does.

Parameters of the body take precedence over those of the query; of several with one name the first counts. Only POST,
PUT and PATCH have a form, and only if the body is `application/x-www-form-urlencoded`.

Upstream: Go's net/http (Request.ParseForm), net/url (ParseQuery), mime (ParseMediaType).
"""

import re
from binascii import a2b_qp
from typing import Final

from etcdkit.base.go.text import quote

FORM_METHODS: Final = ("POST", "PUT", "PATCH")
FORM_TYPE: Final = "application/x-www-form-urlencoded"
# Go's limit for a query or a form.
PARAMETERS_MAX: Final = 10_000

_BAD_ESCAPE: Final = re.compile(rb"%(?![0-9a-fA-F]{2})")
_TOKEN: Final = r"[!#$%&'*+\-.^_`|~0-9A-Za-z]+"
_MEDIA_TYPE: Final = re.compile(rf"({_TOKEN})(?:(/)({_TOKEN})?)?(.*)", re.DOTALL)
_MEDIA_PARAMETER: Final = re.compile(rf'\s*;\s*({_TOKEN})\s*=\s*(?:{_TOKEN}|"(?:[^"\\\r\n]|\\.)*")')

# URL escapes are those of quoted-printable, with `%` for `=`. A body may have a million: urllib would take a second.
_TO_QUOTED_PRINTABLE: Final = bytes.maketrans(b"+%", b" =")
# What has a meaning only in quoted-printable.
_LITERALS: Final = ((b"=", b"%3D"), (b"\r", b"%0D"), (b"\n", b"%0A"))

type Form = dict[str, str]


class FormError(Exception):
    """The parameters are invalid; the text is Go's."""


def parse_form(method: str, query: bytes, content_type: str, body: bytes) -> Form:
    """Return the first value of each parameter, as text in the store's form. Raise FormError."""
    form: Form = {}
    if method in FORM_METHODS and (content_type == FORM_TYPE or _parse_media_type(content_type) == FORM_TYPE):
        _parse_query(body, form)
    if query:
        _parse_query(query, form)
    return form


def _parse_query(text: bytes, form: Form) -> None:
    """Add the parameters that `form` does not have yet. One invalid part makes the whole text invalid."""
    error = ""
    parts = text.split(b"&", PARAMETERS_MAX)
    if len(parts) > PARAMETERS_MAX:
        raise FormError("number of URL query parameters exceeded limit")
    for part in parts:
        if b";" in part:
            error = "invalid semicolon separator in query"
        elif part:
            name, _, value = part.partition(b"=")
            try:
                form.setdefault(_unescape(name), _unescape(value))
            except FormError as bad_escape:
                error = error or str(bad_escape)
    if error:
        raise FormError(error)


def _unescape(text: bytes) -> str:
    """Raise FormError for the first invalid escape."""
    escaped = text
    for literal, escape in _LITERALS:
        if literal in escaped:
            escaped = escaped.replace(literal, escape)
    decoded = a2b_qp(escaped.translate(_TO_QUOTED_PRINTABLE))
    # A valid escape makes the text two bytes shorter, and an invalid one less.
    if len(decoded) != len(escaped) - 2 * escaped.count(b"%"):
        bad = _BAD_ESCAPE.search(text)
        assert bad is not None
        raise FormError(f"invalid URL escape {quote(text[bad.start() : bad.start() + 3], hex_delete=True)}")
    return decoded.decode("utf-8", "surrogateescape")


def _parse_media_type(content_type: str) -> str:
    """Return the type without its parameters."""
    if not content_type:
        return "application/octet-stream"
    media_type, semicolon, rest = content_type.partition(";")
    media_type = media_type.strip().lower()
    match = _MEDIA_TYPE.fullmatch(media_type)
    if match is None:
        raise FormError("mime: no media type")
    _, slash, subtype, behind = match.groups()
    if slash and not subtype:
        raise FormError("mime: expected token after slash")
    if behind:
        text = "mime: unexpected content after media subtype" if slash else "mime: expected slash after first token"
        raise FormError(text)
    _check_media_parameters(semicolon + rest)
    return media_type


def _check_media_parameters(text: str) -> None:
    names: set[str] = set()
    while text.strip() not in ("", ";"):
        match = _MEDIA_PARAMETER.match(text)
        if match is None:
            raise FormError("mime: invalid media parameter")
        name = match[1].lower()
        if name in names:
            raise FormError("mime: duplicate parameter name")
        names.add(name)
        text = text[match.end() :]
