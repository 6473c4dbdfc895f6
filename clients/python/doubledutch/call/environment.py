"""Builds a client's settings from its arguments and from environment variables."""

import os
import ssl
import threading
import time
from collections.abc import Callable, Sequence
from dataclasses import replace

from ..transport import addresses
from ..transport.transport import TLSSource
from ..transport.wire import Endpoint, Proxy
from ..values import values
from ..values.interruptions import is_interruption
from ..values.safe_log import log
from .flow import Settings

SERVER = "DOUBLEDUTCH_SERVER"
API_KEY = "DOUBLEDUTCH_API_KEY"
API_KEY_FILE = "DOUBLEDUTCH_API_KEY_FILE"
CA_CERT = "DOUBLEDUTCH_CA_CERT"
FROM_RUN = "DOUBLEDUTCH_SERVER_FROM_RUN"
"""Set by `doubledutch run` if it supplied DOUBLEDUTCH_SERVER and the environment had none."""


def make_settings(
    servers: str | Sequence[str] | None,
    api_key: str | None,
    owner: str | None,
    ttl: float,
    retry_timeout: float | None,
    try_timeout: float,
    margin: float | None,
    use_proxies: bool | None,
    context: ssl.SSLContext | None,
) -> tuple[Settings, TLSSource]:
    """Returns the settings and the source of the TLS context.

    Raises ValueError for an invalid setting.
    """
    values.check_seconds(ttl=ttl, retry_timeout=retry_timeout, try_timeout=try_timeout, margin=margin)
    for name, value in (("ttl", ttl), ("retry_timeout", retry_timeout), ("try_timeout", try_timeout)):
        if value is not None and not value > 0:
            raise ValueError(f"{name} must be a number of seconds greater than 0, got {value!r}")
    if margin is not None and not margin >= 0:
        raise ValueError(f"margin must be a number of seconds, 0 or more, got {margin!r}")

    endpoints = _servers(servers)
    credentials = _Credentials(servers is not None, endpoints)
    key: Callable[[], str | None] = _always(None if api_key is None else values.api_key(api_key))
    if api_key is None:
        key = credentials.read(_api_key, key)

    tls: TLSSource = _Trust()
    tls = credentials.read(lambda: tls_source(endpoints), tls) if context is None else _always(context)

    if use_proxies:
        endpoints = [replace(endpoint, proxy=addresses.proxy(endpoint, os.environ)) for endpoint in endpoints]
    settings = Settings(endpoints, key, owner, ttl, try_timeout=try_timeout, margin=margin)
    if isinstance(key, ReloadedFile):
        settings.reload_api_key = key.reload
    if retry_timeout is not None:
        settings.retry_timeout = retry_timeout
        settings.retry_timeout_is_explicit = True
    if use_proxies is None:
        settings.fallback_proxies = _fallback_proxies(endpoints)

    withheld = next((name for name in (API_KEY, API_KEY_FILE) if os.environ.get(name)), None)
    if withheld and api_key is None and not credentials.applies:
        settings.auth_hint = f"${withheld} was not sent because ${SERVER} names other servers; pass api_key to the client"

    return settings, tls


def _fallback_proxies(endpoints: Sequence[Endpoint]) -> dict[Endpoint, Proxy]:
    """Returns the environment's proxies. An invalid one is no error, since it may not be needed."""
    proxies = {}
    for endpoint in endpoints:
        try:
            proxy = addresses.proxy(endpoint, os.environ)
        except ValueError as error:
            log.debug("ignoring the proxy for %s: %s", endpoint, error)
            continue
        if proxy is not None:
            proxies[endpoint] = proxy

    return proxies


def _canonical(endpoint: Endpoint) -> Endpoint:
    """Maps the spellings of the loopback address to one, so that endpoints can be compared."""
    return replace(endpoint, host="127.0.0.1") if endpoint.host in ("localhost", "::1") else endpoint


class _Credentials:
    """Decides whether the API key and CA certificate in the environment apply to a client.

    They apply only to the servers in DOUBLEDUTCH_SERVER, or to any server if that is unset. In the
    second case, an invalid value is only a warning if the application named the server, because
    that server may need no credentials.
    """

    def __init__(self, named: bool, endpoints: Sequence[Endpoint]) -> None:
        """`named` is true if the application passed the endpoints to the client."""
        configured = None if os.environ.get(FROM_RUN) else os.environ.get(SERVER)
        self._lenient = named and not configured

        self.applies = True
        if named and configured:
            try:
                self.applies = set(map(_canonical, endpoints)) <= set(map(_canonical, addresses.servers(configured)))
            except ValueError:
                self.applies = False

    def read[T](self, read: Callable[[], T], default: T) -> T:
        """Returns `read()` if the environment applies, and `default` otherwise."""
        if not self.applies:
            return default

        try:
            return read()
        except ValueError as error:
            if not self._lenient:
                raise
            log.warning("ignoring the credentials in the environment: %s", error)
            return default


def _servers(given: str | Sequence[str] | None) -> list[Endpoint]:
    if given is None:
        try:
            return addresses.servers(os.environ.get(SERVER) or addresses.DEFAULT_SERVER)
        except ValueError as error:
            raise ValueError(f"{SERVER}: {error}") from None

    if isinstance(given, str):
        return addresses.servers(given)
    found = [endpoint for text in given for endpoint in addresses.servers(text)]
    return found or addresses.servers("")  # raises the error for a missing address


def _api_key() -> Callable[[], str | None]:
    key = os.environ.get(API_KEY, "")
    path = values.unquote(os.environ.get(API_KEY_FILE, ""))
    if key and path:
        raise ValueError(f"{API_KEY} and {API_KEY_FILE} are both set: unset one of them")

    if not path:
        return _always(_read(API_KEY, lambda: values.api_key(key)))
    return _read(API_KEY_FILE, lambda: ReloadedFile(path, lambda: _key_of_file(path)), path)


def _always[T](value: T) -> Callable[[], T]:
    return lambda: value


def _key_of_file(path: str) -> str:
    key = values.api_key(values.text(values.read_file(path)))
    if key is None:
        raise ValueError("the file contains no key")
    return key


class ReloadedFile[T]:
    """A credential in a file that may be replaced at run time, like a Kubernetes secret."""

    RELOAD_INTERVAL = 1.0
    """The minimum time between reads, in seconds."""

    def __init__(self, path: str, load: Callable[[], T]) -> None:
        """`load` reads and parses the file. It is called now, and whenever the content changes."""
        self._path = path
        self._load = load
        self._read_at = time.monotonic()
        self._content: bytes | None = None
        self._value = load()

    def __call__(self) -> T:
        """Returns the current value, or the previous one while the file is unreadable or invalid."""
        if time.monotonic() - self._read_at >= self.RELOAD_INTERVAL:
            self.reload()
        return self._value

    def reload(self) -> None:
        """Reads the file now."""
        self._read_at = time.monotonic()
        try:
            self._read()
        except (OSError, ValueError) as error:
            if is_interruption(error):
                raise
            log.debug("cannot reload %s, keeping its previous content: %s", self._path, error)

    def _read(self) -> None:
        if not os.path.isfile(self._path):  # a pipe can be read only once
            return

        content = values.read_file(self._path)
        if content != self._content:
            self._value = self._load()
            self._content = content


def _read[T](variable: str, read: Callable[[], T], path: str = "") -> T:
    """Calls `read`, and adds the variable name and the file path to its errors."""
    try:
        return read()
    except OSError as error:
        raise ValueError(f"{variable}: {path}: {error.strerror}") from None
    except ValueError as error:
        prefix = f"{path}: " if path else ""
        raise ValueError(f"{variable}: {prefix}{error}") from None


MAX_WAIT_FOR_PARSE = 1.0
"""How long a thread waits for another to parse the CA certificates, in seconds. The other thread
may be in a signal handler that waits for this one.
"""


class _Trust:
    """Supplies a TLS context that trusts the given PEM certificates, or else the system's."""

    def __init__(self, certificates: str | None = None) -> None:
        self._certificates = certificates
        self._context: ssl.SSLContext | None = None
        # By process ID, because a fork can copy a locked mutex. Reentrant, for signal handlers.
        self._mutexes: dict[int, threading.RLock] = {}
        if certificates is not None:
            self()  # fails early if they are invalid

    def __call__(self) -> ssl.SSLContext:
        # gevent replaces the class. A context from before that would block all greenlets.
        if isinstance(self._context, ssl.SSLContext):
            return self._context

        # Without the mutex, each thread of a first burst would parse all of the system's certificates.
        mutex = self._mutexes.setdefault(os.getpid(), threading.RLock())
        is_locked = mutex.acquire(timeout=MAX_WAIT_FOR_PARSE)
        try:
            return self._parse_if_needed()
        finally:
            if is_locked:
                mutex.release()

    def _parse_if_needed(self) -> ssl.SSLContext:
        if not isinstance(self._context, ssl.SSLContext):
            self._context = ssl.create_default_context(cadata=self._certificates)
        return self._context


def tls_source(endpoints: Sequence[Endpoint]) -> TLSSource:
    """Trusts the file $DOUBLEDUTCH_CA_CERT, which is read only if an endpoint uses TLS."""
    path = values.unquote(os.environ.get(CA_CERT, ""))
    if not path or not any(endpoint.tls for endpoint in endpoints):
        return _Trust()

    trust = ReloadedFile(path, lambda: _trust_file(path))
    return lambda: trust()()  # the file gives the current _Trust, which gives its context


def _trust_file(path: str) -> _Trust:
    certificates = _read(CA_CERT, lambda: values.certificates(values.read_file(path)), path)
    return _Trust("\n".join(certificates))
