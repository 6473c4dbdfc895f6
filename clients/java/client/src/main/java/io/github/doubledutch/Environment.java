package io.github.doubledutch;

import io.github.doubledutch.transport.Clock;
import io.github.doubledutch.values.Addresses;
import io.github.doubledutch.values.Certificates;
import io.github.doubledutch.values.Endpoint;
import io.github.doubledutch.values.Names;
import io.github.doubledutch.values.Texts;
import java.io.IOException;
import java.net.InetAddress;
import java.net.UnknownHostException;
import java.nio.file.NoSuchFileException;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.security.cert.X509Certificate;
import java.util.List;
import java.util.Map;
import java.util.function.Supplier;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManagerFactory;

/**
 * Reads the environment variables that all DoubleDutch clients share, and the files with
 * credentials.
 *
 * <p>The API key and CA certificates in the environment belong to the servers in
 * {@code DOUBLEDUTCH_SERVER}, and are not used for other servers that the application names. If
 * that variable is not set, they apply to any server. In that case invalid credentials are only a
 * warning if the application named the server, because that server may not need any.
 */
final class Environment {
	private static final String SERVER = "DOUBLEDUTCH_SERVER";
	private static final String API_KEY = "DOUBLEDUTCH_API_KEY";
	private static final String API_KEY_FILE = "DOUBLEDUTCH_API_KEY_FILE";
	private static final String CA_CERT = "DOUBLEDUTCH_CA_CERT";
	/** Set if {@code doubledutch run}, and not the user, set DOUBLEDUTCH_SERVER. */
	private static final String FROM_RUN = "DOUBLEDUTCH_SERVER_FROM_RUN";

	private final Map<String, String> variables;
	private final Clock clock;
	/** The servers that the client uses. */
	final List<Endpoint> servers;
	private final boolean appliesToServers;
	private final boolean isLenient;

	/**
	 * @param named the servers that the application names; may be empty
	 */
	Environment(Map<String, String> variables, List<Endpoint> named, Clock clock) {
		this.variables = variables;
		this.clock = clock;

		String envServers = value(SERVER);
		String addresses = envServers.isEmpty() ? Addresses.DEFAULT : envServers;
		servers = named.isEmpty() ? read(SERVER, () -> Addresses.read(addresses)) : named;

		boolean appliesToAnyServer = envServers.isEmpty() || !value(FROM_RUN).isEmpty();
		isLenient = !named.isEmpty() && appliesToAnyServer;
		appliesToServers = named.isEmpty() || appliesToAnyServer || isSubset(named, envServers);
	}

	private static boolean isSubset(List<Endpoint> named, String envServers) {
		try {
			List<Endpoint> allowed =
					Addresses.read(envServers).stream().map(Endpoint::canonical).toList();
			return named.stream().map(Endpoint::canonical).allMatch(allowed::contains);
		} catch (IllegalArgumentException e) {
			return false;
		}
	}

	private String value(String name) {
		return variables.getOrDefault(name, "");
	}

	private interface Reader<T> {
		T read() throws IOException, GeneralSecurityException;
	}

	/** Runs a reader, and prefixes its errors with the variable or file that it reads. */
	private static <T> T read(String what, Reader<T> reader) {
		try {
			return reader.read();
		} catch (NoSuchFileException e) {
			throw new IllegalArgumentException(what + ": no such file", e);
		} catch (IOException | GeneralSecurityException | IllegalArgumentException e) {
			throw new IllegalArgumentException(what + ": " + e.getMessage(), e);
		}
	}

	private <T> T credential(Supplier<T> reader, T fallback) {
		if (!appliesToServers) return fallback;

		try {
			return reader.get();
		} catch (IllegalArgumentException e) {
			if (!isLenient) throw e;
			ApiClient.LOG.log(System.Logger.Level.WARNING,
					"ignoring invalid credentials in the environment: " + e.getMessage());
			return fallback;
		}
	}

	/** Returns a supplier of the current API key, which is "" if there is none. */
	Supplier<String> apiKey() {
		return credential(() -> {
			String key = value(API_KEY);
			String file = value(API_KEY_FILE);
			if (!key.isEmpty() && !file.isEmpty()) {
				throw new IllegalArgumentException(
						API_KEY + " and " + API_KEY_FILE + " are both set; set only one");
			}
			if (!file.isEmpty()) return apiKeyIn(API_KEY_FILE, path(API_KEY_FILE));

			String checkedKey = read(API_KEY, () -> Names.apiKey(key));
			return () -> checkedKey;
		}, () -> "");
	}

	/** Returns a supplier of the API key in a file. Its errors name the option or variable {@code source}. */
	Supplier<String> apiKeyIn(String source, Path file) {
		return reloaded(source, file, Environment::keyOfFile);
	}

	private static String keyOfFile(byte[] content) {
		String key = Names.apiKey(Texts.decode(content));
		if (key.isEmpty()) throw new IllegalArgumentException("the file is empty");
		return key;
	}

	/** Returns a supplier of TLS contexts that trust the configured CA, or null if there is none. */
	Supplier<SSLContext> sslContext() {
		if (value(CA_CERT).isEmpty()) return null;
		return credential(() -> sslContextIn(CA_CERT, path(CA_CERT)), null);
	}

	/** Like {@link #apiKeyIn}, for the CAs to trust. Returns null if no server uses TLS. */
	Supplier<SSLContext> sslContextIn(String source, Path file) {
		if (servers.stream().noneMatch(Endpoint::secure)) return null;
		return reloaded(source, file, content -> context(Certificates.read(content)));
	}

	private Path path(String variable) {
		return read(variable, () -> Path.of(Texts.unquote(value(variable))));
	}

	/** Reads a file, now and whenever it changes. */
	private <T> Supplier<T> reloaded(String source, Path file, ReloadedFile.Parser<T> parser) {
		return read(source + ": " + file, () -> new ReloadedFile<>(file, clock, parser));
	}

	/** Returns advice for a 401 response to a client whose API key comes from the environment. */
	String apiKeyAdvice() {
		String variable = value(API_KEY_FILE).isEmpty() ? API_KEY : API_KEY_FILE;
		if (value(variable).isEmpty()) {
			return "Pass an API key to Builder.apiKey, or set " + API_KEY + ".";
		}
		if (appliesToServers) return "Check the API key in " + variable + ".";
		return variable + " was not sent, because " + SERVER
				+ " names other servers. To send the key, pass it to Builder.apiKey.";
	}

	/** Returns advice for a TLS failure if the configured CA was not used, and otherwise "". */
	String certificateAdvice() {
		if (appliesToServers || value(CA_CERT).isEmpty()
				|| servers.stream().noneMatch(Endpoint::secure)) {
			return "";
		}
		return CA_CERT + " was not used, because " + SERVER + " names other servers."
				+ " To trust that CA, use Builder.caCertFile.";
	}

	private static SSLContext context(List<X509Certificate> certificates)
			throws IOException, GeneralSecurityException {
		KeyStore store = KeyStore.getInstance(KeyStore.getDefaultType());
		store.load(null, null);
		for (X509Certificate certificate : certificates) {
			store.setCertificateEntry("ca" + store.size(), certificate);
		}

		TrustManagerFactory factory =
				TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
		factory.init(store);

		SSLContext context = SSLContext.getInstance("TLS");
		context.init(null, factory.getTrustManagers(), null);
		return context;
	}

	/** Returns the default owner name: the host name and the process ID. */
	String owner() {
		String host = value("HOSTNAME");
		try {
			if (host.isEmpty()) host = InetAddress.getLocalHost().getHostName();
		} catch (UnknownHostException e) {
			host = "java";
		}
		return host + "-" + ProcessHandle.current().pid();
	}
}
