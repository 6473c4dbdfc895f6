"""Parses the addresses of servers and proxies.

The tables in test/cases define the expected results for all clients. Invalid input raises a
ValueError that names the cause.
"""

import ipaddress
import re
from collections.abc import Callable, Mapping

from ..values.values import VISIBLE, trim, unquote
from .wire import Endpoint, Proxy

DEFAULT_SERVER = "http://127.0.0.1:7333"


_LABEL = re.compile(r"[a-z0-9_][a-z0-9_-]{0,62}")


def servers(text: str) -> list[Endpoint]:
    """Parses a comma-separated list of server addresses."""
    # The other errors quote an address, so these go first. A secret may contain a comma.
    if "@" in text or "?" in text:
        raise ValueError("a server address must not contain a user name, a password or a query; pass the API key separately")

    found = [_server(part) for part in map(trim, unquote(text).split(",")) if part]
    if not found:
        raise ValueError(f"no server address was given; an example is {DEFAULT_SERVER}")
    return found


def _server(text: str) -> Endpoint:
    try:
        return _read_server(text)
    except ValueError as error:
        raise ValueError(f"{text[:200]!r} is not a valid server address: {error}") from None


def _read_server(text: str) -> Endpoint:
    """Parses one address. A guess at a missing scheme could send the API key unencrypted."""
    if not VISIBLE.fullmatch(text):
        raise ValueError(
            "only visible ASCII characters are allowed; "
            "separate addresses with commas, and use the xn-- form of international names"
        )

    scheme, is_url, rest = text.partition("://")
    scheme = scheme.lower()
    if not is_url or scheme not in ("http", "https"):
        raise ValueError("it must start with https://, or with http:// for a server without TLS")
    if any(character in rest for character in "#\\"):
        raise ValueError("it must not contain # or \\")

    authority, _, path = rest.partition("/")
    host, port = _split_port(authority)
    host = _host(host)
    if re.search("%(?![0-9A-Fa-f]{2})", path):
        raise ValueError("its path has an invalid percent escape")

    tls = scheme == "https"
    default_port = 443 if tls else 80
    path = path.rstrip("/")
    return Endpoint(host, port or default_port, tls, "/" + path if path else "")


def _split_port(authority: str) -> tuple[str, int]:
    """Splits an authority into host and port. The port is 0 if there is none."""
    colon = authority.rfind(":")
    if colon < 0 or colon < authority.rfind("]"):
        return authority, 0

    host = authority[:colon]
    port = authority[colon + 1 :]
    if ":" in host and not host.startswith("["):
        raise ValueError("an IPv6 address must be in brackets, as in [::1]:7333")
    if not port.isdigit() or len(port) > 5 or not 0 < int(port) < 65536:
        raise ValueError("the port must be a number from 1 to 65535")
    return host, int(port)


def _host(host: str) -> str:
    """Parses a host name or IP address. An IPv6 address is returned without brackets."""
    if host.startswith("["):
        try:
            if not host.endswith("]"):
                raise ValueError
            # A URL escapes the "%" before a zone, as in [fe80::1%25eth0].
            return str(ipaddress.IPv6Address(host[1:-1].replace("%25", "%", 1)))
        except ValueError:
            raise ValueError("the text in brackets is not an IPv6 address") from None

    host = host.lower()
    labels = (host[:-1] if host.endswith(".") else host).split(".")
    if len(host) > 254 or not all(map(_LABEL.fullmatch, labels)):
        raise ValueError(f"the host name is invalid; an example is {DEFAULT_SERVER}")

    # Resolvers interpret 38663 or 127.1 as addresses, inconsistently. These are typos, so never
    # connect to them.
    if labels[-1].isdigit() or labels[-1].startswith("0x"):
        try:
            ipaddress.IPv4Address(host)
        except ValueError:
            raise ValueError(
                "a host that ends with a number must be a full IPv4 address, such as 127.0.0.1; put a colon before a port"
            ) from None

    return host


def proxy(endpoint: Endpoint, environment: Mapping[str, str]) -> Proxy | None:
    """Returns the proxy for a server according to HTTP_PROXY, HTTPS_PROXY and NO_PROXY, if any.

    Loopback addresses never use a proxy.
    """

    def value(name: str) -> str:
        if name == "HTTP_PROXY" and "REQUEST_METHOD" in environment:
            name = "http_proxy"  # under CGI, any HTTP client can set HTTP_PROXY with a header
        return environment.get(name) or environment.get(name.lower()) or ""

    variable = "HTTPS_PROXY" if endpoint.tls else "HTTP_PROXY"
    address = value(variable).strip()
    if not address or _is_direct(endpoint, value("NO_PROXY")):
        return None

    try:
        scheme, is_url, rest = address.partition("://")
        if is_url and scheme.lower() != "http":
            raise ValueError("only http:// proxies are supported")
        login, _, rest = (rest if is_url else address).rpartition("@")
        default_host = "127.0.0.1" if rest.startswith(":") else ""
        found = _read_server("http://" + default_host + rest)
    except ValueError as error:
        raise ValueError(
            f"{variable} is not a valid proxy address: {error}; if none is needed, add the server to NO_PROXY"
        ) from None

    return Proxy(found.host, found.port, login)


def _is_direct(endpoint: Endpoint, exceptions: str) -> bool:
    """Returns whether a server bypasses the proxy.

    NO_PROXY lists hosts, domains, addresses and networks, with optional ports.
    """
    host = endpoint.host.rstrip(".")
    address = _as_address(ipaddress.ip_address, host.partition("%")[0])
    if host == "localhost" or (address is not None and address.is_loopback):
        return True

    for entry in exceptions.lower().split(","):
        entry = entry.strip()
        if entry == "*":
            return True

        network = _as_address(lambda text: ipaddress.ip_network(text, strict=False), entry) if "/" in entry else None
        if network is not None:
            if address is not None and address in network:
                return True
            continue

        name, colon, port = entry.rpartition(":")
        is_bare_ipv6 = ":" in name and not name.startswith("[")
        if not colon or not port.isdigit() or is_bare_ipv6:
            name = entry
            port = ""
        if not name or (port and int(port) != endpoint.port):
            continue

        name = name.strip("[]")
        if address is not None:
            if address == _as_address(ipaddress.ip_address, name):
                return True
        elif host == name or (host.endswith("." + name.lstrip("*").lstrip(".")) and name != host):
            return True

    return False


def _as_address[T](read: Callable[[str], T], text: str) -> T | None:
    try:
        return read(text)
    except ValueError:
        return None
