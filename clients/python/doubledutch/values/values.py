"""Parses and validates user input: names, keys and files.

The tables in test/cases define the expected results for all clients. Invalid input raises a
ValueError that names the cause.
"""

import re
import ssl
from contextlib import suppress
from datetime import tzinfo
from typing import Any

MAX_API_KEY = 4096
MAX_NAME = 512
"""In bytes of UTF-8."""
MAX_FILE = 8 << 20
WHITESPACE = " \t\r\n"
"""Listed explicitly, because languages disagree about which other characters are whitespace."""
BOM = "\ufeff"

_KEY = re.compile(r"[0-9A-Za-z]{32}")
VISIBLE = re.compile(r"[!-~]*")
_CERTIFICATE = re.compile(r"-----BEGIN ([A-Z0-9 ]*)CERTIFICATE-----[^-]*(?:-----END [A-Z0-9 ]+-----)?")
"""Matches the PEM block of a certificate, even an incomplete one."""


def trim(text: str) -> str:
    """Strips whitespace and a leading byte-order mark."""
    text = text.strip(WHITESPACE)
    return text[1:].strip(WHITESPACE) if text.startswith(BOM) else text


def unquote(text: str) -> str:
    """Like `trim`, and also removes one pair of enclosing quotes, as found in .env files."""
    text = trim(text)
    is_quoted = len(text) >= 2 and text[0] == text[-1] and text[0] in "\"'"
    return trim(text[1:-1]) if is_quoted else text


def api_key(text: str) -> str | None:
    """Parses an API key of visible ASCII characters. Returns None if it is empty."""
    key = unquote(text)
    if len(key) > MAX_API_KEY:
        raise ValueError(f"the API key is longer than {MAX_API_KEY} characters")
    if "\n" in key or "\r" in key:
        raise ValueError("the API key must be a single line")
    if not VISIBLE.fullmatch(key):
        raise ValueError("the API key must consist of visible ASCII characters, without spaces")
    return key or None


def check_name(name: str) -> str:
    """Validates a lock or task name: 1 to 512 bytes of UTF-8 without control characters."""
    if not isinstance(name, str):
        raise ValueError(f"a name must be a string, got {name!r}")
    if name == "":
        raise ValueError("a name must not be empty")
    if name in (".", ".."):
        raise ValueError(f"{name!r} is not a valid name: it has a special meaning in URL paths")

    try:
        length = len(name.encode())
    except UnicodeEncodeError:
        raise ValueError(f"the name {name[:200]!r} is not valid UTF-8; check the encoding of its source") from None
    if length > MAX_NAME:
        raise ValueError(f"the name {name[:40]!r}… is longer than {MAX_NAME} bytes")

    if name.startswith(BOM):
        raise ValueError(f"the name {name!r} starts with a byte-order mark; read its source file as utf-8-sig")
    if not name.isprintable() and any(character < " " or "\x7f" <= character <= "\x9f" for character in name):
        raise ValueError(f"the name {name!r} contains a control character, such as a line break")
    return name


def check_key(key: str) -> str:
    """Validates a lock key."""
    if not isinstance(key, str) or not _KEY.fullmatch(key):
        raise ValueError("a lock key must be 32 letters and digits; create one with new_key()")
    return key


def check_seconds(**given: Any) -> None:
    """Validates durations, given by parameter name. Each must be a number or None."""
    for name, value in given.items():
        if value is not None and (isinstance(value, bool) or not isinstance(value, (int, float))):
            raise ValueError(f"{name} must be a number of seconds, such as {name}=30, got {value!r}")


def zone_name(zone: str | tzinfo | None) -> str | None:
    """Returns the name of a time zone, which may be given as a `zoneinfo.ZoneInfo`."""
    if not isinstance(zone, tzinfo):
        return zone

    key = getattr(zone, "key", None)
    if not isinstance(key, str):
        raise ValueError(f'zone must be a name such as "Europe/Zurich" or "UTC", or a ZoneInfo with such a key, got {zone!r}')
    return key


def check_max_hold(max_hold: float | None) -> float | None:
    """Validates a maximum holding time, which no server sees, and returns it."""
    check_seconds(max_hold=max_hold)
    if max_hold is not None and not max_hold > 0:
        raise ValueError(f"max_hold must be more than 0 seconds, or None for no limit, got {max_hold!r}")
    return max_hold


def text(data: bytes) -> str:
    """Decodes UTF-8 text, with or without a byte-order mark."""
    # ASCII text that was saved as UTF-16 is valid UTF-8, in which every other byte is NUL.
    if b"\0" not in data:
        with suppress(UnicodeDecodeError):
            return data.decode("utf-8-sig")
    raise ValueError("it is not UTF-8 text; save it as UTF-8")


def read_file(path: str) -> bytes:
    """Returns the contents of a file. Raises OSError."""
    with open(path, "rb") as file:
        data = file.read(MAX_FILE + 1)
    if len(data) > MAX_FILE:
        raise ValueError(f"it is larger than {MAX_FILE >> 20} MiB")
    return data


def certificates(data: bytes) -> list[str]:
    """Returns the PEM blocks of the certificates in a file.

    A file without certificates is an error, and so is any certificate that cannot be parsed.
    """
    if data.startswith(b"\x30\x82"):
        raise ValueError("it is binary (DER) and not PEM; convert it with: openssl x509 -inform der -in FILE -out FILE.pem")

    # Given the whole file, OpenSSL would silently skip a block whose first line it does not recognize.
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    found: list[str] = []
    for block in _CERTIFICATE.finditer(text(data)):
        if block[1] == "TRUSTED ":
            raise ValueError(
                "it has a certificate in OpenSSL's trusted format; convert it with: openssl x509 -in FILE -out FILE.pem"
            )

        try:
            context.load_verify_locations(cadata=block[0])
        except TypeError, ssl.SSLError:  # the TypeError is for text that is not ASCII
            raise ValueError(f"certificate {len(found) + 1} is not a valid PEM block") from None
        found.append(block[0])

    if not found:
        raise ValueError("it contains no PEM certificate")
    return found
