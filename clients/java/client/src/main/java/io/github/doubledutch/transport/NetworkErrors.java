package io.github.doubledutch.transport;

import io.github.doubledutch.values.Endpoint;
import java.io.IOException;
import java.net.ConnectException;
import java.net.SocketTimeoutException;
import java.net.UnknownHostException;
import java.security.cert.CertificateException;
import java.util.Map;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import javax.net.ssl.SSLException;

/** Turns network errors into messages that name the cause and the fix, as the CLI does. */
public final class NetworkErrors {
	private NetworkErrors() {}

	/** The first frame of an HTTP/2 server: a length, the type, no flags and stream 0. */
	private static final Pattern HTTP2_SETTINGS_FRAME = Pattern.compile("(?s).{3}\\x04\\x00{5}");
	/** The first two bytes of a TLS alert. */
	private static final String TLS_ALERT = "\u0015\u0003";

	private static final String UNUSABLE =
			"check its issuer, its validity period, and that it allows client authentication";

	/** The TLS alerts that reject a client certificate, with their causes. */
	private static final Map<String, String> CERTIFICATE_ALERTS = Map.of(
			"bad_certificate", UNUSABLE,
			"certificate_expired", "it has expired",
			"certificate_required", "none was sent",
			"certificate_revoked", "it has been revoked",
			"certificate_unknown", UNUSABLE,
			"unknown_ca", "the server does not trust its CA",
			"unsupported_certificate", "check that it allows client authentication");

	/** The JDK names an alert only in the exception's message. */
	private static final Pattern RECEIVED_ALERT = Pattern.compile("Received fatal alert: (\\w+)");

	/**
	 * @param sent whether any part of the request may have been sent
	 */
	static Reply.Failed explain(Endpoint server, IOException error, boolean sent) {
		if (error instanceof SocketTimeoutException) return timedOut(server, sent);

		Throwable certificate = cause(error, CertificateException.class);
		if (certificate != null) {
			return permanent(
					"cannot trust the certificate of " + server + ": " + certificate.getMessage());
		}

		String rejection = certificateRejection(error);
		// With TLS 1.3, the alert arrives after the request was sent, but the server never read it.
		if (rejection != null) {
			return new Reply.Failed(server + " rejected the client certificate: " + rejection,
					false, true, true);
		}

		String reason = String.valueOf(error.getMessage());
		if (error instanceof SSLException && reason.contains("nrecognized SSL message")) {
			return permanent("the server does not speak HTTPS; use "
					+ server.toString().replaceFirst("https", "http"));
		}
		if (error instanceof NotHttpException foreign && !server.secure() && foreign.start.startsWith(TLS_ALERT)) {
			return permanent(speaksHttps(server));
		}
		if (error instanceof NotHttpException foreign && HTTP2_SETTINGS_FRAME.matcher(foreign.start).lookingAt()) {
			return permanent(server + " speaks only HTTP/2, but DoubleDutch needs HTTP/1.1;"
					+ " check the address and the proxy's configuration");
		}

		if (error instanceof UnknownHostException) {
			return new Reply.Failed("cannot reach " + server + ": unknown host", false, false);
		}
		if (error instanceof ConnectException) {
			return new Reply.Failed("cannot reach " + server + ": is the server running?", false, false);
		}

		// TLS hides the exception of a trust manager or key manager behind "Unhandled exception".
		Throwable unchecked = cause(error, RuntimeException.class);
		if (unchecked != null) reason = unchecked.toString();
		return new Reply.Failed(
				(sent ? "lost the connection to " : "cannot reach ") + server + ": " + reason, sent, false);
	}

	/** Returns why the server rejected the client certificate, or null if it did not. */
	private static String certificateRejection(IOException error) {
		Throwable tls = cause(error, SSLException.class);
		Matcher alert = RECEIVED_ALERT.matcher(tls == null ? "" : String.valueOf(tls.getMessage()));
		return alert.find() ? CERTIFICATE_ALERTS.get(alert.group(1)) : null;
	}

	/** @param sent whether any part of the request may have been sent */
	public static Reply.Failed timedOut(Endpoint server, boolean sent) {
		return new Reply.Failed("no response from " + server + " in time", sent, false);
	}

	/**
	 * Returns the failure of a request that has not got a connection in time.
	 *
	 * @param sent whether an earlier copy of the request may have been sent
	 */
	static Reply.Failed stillQueued(Endpoint server, QueueWait queueWait, boolean sent) {
		if (!queueWait.hasExpired()) return timedOut(server, sent);
		return new Reply.Failed("the call waited too long in this client's connection queue for "
				+ server + "; make fewer concurrent calls", sent, false);
	}

	/** Returns the message for an {@code http} address of a server that expects HTTPS. */
	public static String speaksHttps(Endpoint server) {
		return "the server expects HTTPS; use " + server.toString().replaceFirst("http", "https");
	}

	/** Returns the message for status 407. */
	public static String proxyWantsLogin(Endpoint server) {
		String variable = server.secure() ? "HTTPS_PROXY" : "HTTP_PROXY";
		return "the proxy for " + server + " requires authentication (HTTP status 407);"
				+ " check the user name and password in " + variable;
	}

	/** Returns the message for a response that came from something else, such as a proxy. */
	public static String notDoubleDutch(Endpoint server, Reply.Received response) {
		return "the response from " + server + " is not from DoubleDutch: " + response.summary();
	}

	private static Reply.Failed permanent(String reason) {
		return new Reply.Failed(reason, false, true);
	}

	private static Throwable cause(Throwable error, Class<? extends Throwable> kind) {
		return Stream.iterate(error, link -> link != null, Throwable::getCause)
				.filter(kind::isInstance)
				.findFirst()
				.orElse(null);
	}
}
