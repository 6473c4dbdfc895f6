"""Turns connection errors into messages that name the cause and the fix, as the CLI does."""

import errno
import ssl

from .wire import Endpoint, HTTP2Frame, TLSAlert, TransportFailure, WireError

NOT_TLS = frozenset(("WRONG_VERSION_NUMBER", "UNKNOWN_PROTOCOL", "RECORD_LAYER_FAILURE", "HTTP_REQUEST"))
"""OpenSSL's error reasons for a peer that responds in plain text."""

CERTIFICATE_ALERTS = {
    "SSLV3_ALERT_BAD_CERTIFICATE": "check its issuer, its validity period, and that it allows client authentication",
    "SSLV3_ALERT_CERTIFICATE_EXPIRED": "it has expired",
    "SSLV3_ALERT_CERTIFICATE_REVOKED": "it has been revoked",
    "SSLV3_ALERT_CERTIFICATE_UNKNOWN": "check its issuer, its validity period, and that it allows client authentication",
    "SSLV3_ALERT_UNSUPPORTED_CERTIFICATE": "check that it allows client authentication",
    "TLSV13_ALERT_CERTIFICATE_REQUIRED": "none was sent",
    "TLSV1_ALERT_UNKNOWN_CA": "the server does not trust its CA",
}
"""OpenSSL's error reasons for the TLS alerts that reject a client certificate, with their causes."""


def describe_failure(endpoint: Endpoint, error: Exception, sent: bool) -> TransportFailure:
    """Describes a failed attempt. `sent` is true if any part of the request may have been sent."""
    if isinstance(error, TimeoutError):
        return TransportFailure(f"timed out waiting for {endpoint}", sent, is_timeout=True)

    # These are errors of configuration, which a retry would meet again.
    if isinstance(error, ssl.SSLCertVerificationError):
        return TransportFailure(f"cannot verify the certificate of {endpoint}: {error.verify_message}", False, permanent=True)
    if isinstance(error, ssl.SSLError) and error.reason in NOT_TLS:
        plain = str(endpoint).replace("https://", "http://", 1)
        return TransportFailure(f"the server does not use HTTPS: change the address to {plain}", False, permanent=True)
    if isinstance(error, ssl.SSLError) and error.reason in CERTIFICATE_ALERTS:
        # With TLS 1.3, the alert arrives after the request was sent, but the server never read it.
        why = f"{endpoint} rejected the client certificate: {CERTIFICATE_ALERTS[error.reason]}"
        return TransportFailure(why, False, permanent=True, certificate_rejected=True)
    if isinstance(error, TLSAlert):
        return TransportFailure(tls_hint(endpoint), False, permanent=True)
    if isinstance(error, HTTP2Frame):
        return TransportFailure(f"{endpoint} accepts only HTTP/2: enable HTTP/1.1 on that endpoint", False, permanent=True)

    if isinstance(error, WireError):
        return TransportFailure(f"{endpoint}: {error}", sent)
    if not sent and isinstance(error, OSError) and error.errno == errno.ECONNREFUSED:
        return TransportFailure(f"cannot reach {endpoint}: is the server running?", False)

    why = str(error) or type(error).__name__
    return TransportFailure(f"lost the connection to {endpoint}: {why}" if sent else f"cannot reach {endpoint}: {why}", sent)


def tls_hint(endpoint: Endpoint) -> str:
    """Returns the message for an http:// address of a server that uses HTTPS."""
    return f"the server uses HTTPS: change the address to {str(endpoint).replace('http://', 'https://', 1)}"
