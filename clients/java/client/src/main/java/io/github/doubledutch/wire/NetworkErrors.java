package io.github.doubledutch.wire;

import io.github.doubledutch.values.Endpoint;
import java.io.IOException;
import java.net.ConnectException;
import java.net.UnknownHostException;
import java.net.http.HttpConnectTimeoutException;
import java.net.http.HttpTimeoutException;
import java.nio.channels.UnresolvedAddressException;
import java.security.cert.CertificateException;
import java.util.stream.Stream;
import javax.net.ssl.SSLException;

/** Says what is wrong with a server that has not answered, and what to do about it, in the words of the command line. */
public final class NetworkErrors {
	private NetworkErrors() {}

	/** @param sent something of the request may have left before */
	static Reply.Failed explain(Endpoint server, IOException error, boolean sent) {
		if (error instanceof HttpConnectTimeoutException) return new Reply.Failed("no answer from " + server + " in time", false, false);
		if (isTimeout(error)) return new Reply.Failed("no answer from " + server + " in time", sent, false);
		Throwable certificate = cause(error, CertificateException.class);
		if (certificate != null) return permanent("cannot trust the certificate of " + server + ": " + certificate.getMessage());
		String reason = String.valueOf(error.getMessage());
		if (error instanceof SSLException && reason.contains("nrecognized SSL message")) {
			return permanent("the server does not speak HTTPS: write " + server.toString().replaceFirst("https", "http"));
		}
		if (!server.secure() && reason.contains("\u0015\u0003")) return permanent(speaksHttps(server)); // an alert of TLS
		if (cause(error, UnresolvedAddressException.class) != null || error instanceof UnknownHostException) {
			return new Reply.Failed("cannot reach " + server + ": nobody knows a host of this name", false, false);
		}
		if (error instanceof ConnectException) return new Reply.Failed("cannot reach " + server + ": is the server running?", false, false);
		return new Reply.Failed((sent ? "lost the connection to " : "cannot reach ") + server + ": " + reason, sent, false);
	}

	static boolean isTimeout(IOException error) {
		return error instanceof HttpTimeoutException;
	}

	/** Says what is wrong with an http address of a server that speaks HTTPS. */
	public static String speaksHttps(Endpoint server) {
		return "the server speaks HTTPS: write " + server.toString().replaceFirst("http", "https");
	}

	private static Reply.Failed permanent(String reason) {
		return new Reply.Failed(reason, false, true);
	}

	private static Throwable cause(Throwable error, Class<? extends Throwable> kind) {
		return Stream.iterate(error, e -> e != null, Throwable::getCause).filter(kind::isInstance).findFirst().orElse(null);
	}
}
