package io.github.doubledutch;

import io.github.doubledutch.values.Addresses;
import io.github.doubledutch.values.Certificates;
import io.github.doubledutch.values.Endpoint;
import io.github.doubledutch.values.Files;
import io.github.doubledutch.values.Names;
import io.github.doubledutch.values.Texts;
import io.github.doubledutch.wire.SystemClock;
import java.io.IOException;
import java.net.InetAddress;
import java.net.UnknownHostException;
import java.nio.file.NoSuchFileException;
import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.security.cert.X509Certificate;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.function.Supplier;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManagerFactory;

/**
 * The variables that all clients read. A key and certificates in the environment are for the servers in the environment: a program that names others
 * does not get them. If no server is in the environment, they are for whatever server it is; but then what is wrong with them is no error if the program
 * has named the server, which may need none.
 */
final class Environment {
	private static final String SERVER = "DOUBLEDUTCH_SERVER";
	private static final String API_KEY = "DOUBLEDUTCH_API_KEY";
	private static final String API_KEY_FILE = "DOUBLEDUTCH_API_KEY_FILE";
	private static final String CA_CERT = "DOUBLEDUTCH_CA_CERT";
	/** doubledutch run has set DOUBLEDUTCH_SERVER for its command, and the environment had none. */
	private static final String FROM_RUN = "DOUBLEDUTCH_SERVER_FROM_RUN";

	private final Map<String, String> variables;
	/** Those that the client uses. */
	final List<Endpoint> servers;
	private final boolean appliesToServers;
	private final boolean isLenient;

	/** @param named the servers that the program names; empty: none */
	Environment(Map<String, String> variables, List<Endpoint> named) {
		this.variables = variables;
		String envServers = value(SERVER);
		servers = named.isEmpty() ? read(SERVER, () -> Addresses.read(envServers.isEmpty() ? Addresses.DEFAULT : envServers)) : named;
		boolean appliesToAnyServer = envServers.isEmpty() || !value(FROM_RUN).isEmpty();
		isLenient = !named.isEmpty() && appliesToAnyServer;
		appliesToServers = named.isEmpty() || appliesToAnyServer || isSubset(named, envServers);
	}

	private static boolean isSubset(List<Endpoint> named, String envServers) {
		try {
			return new HashSet<>(Addresses.read(envServers)).containsAll(named);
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

	/** Reads a variable, or the file that it names. Errors name it. */
	private static <T> T read(String what, Reader<T> reader) {
		try {
			return reader.read();
		} catch (NoSuchFileException e) {
			throw new IllegalArgumentException(what + ": there is no such file", e);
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
			ApiClient.LOG.log(System.Logger.Level.WARNING, "the environment is left aside: " + e.getMessage());
			return fallback;
		}
	}

	/** Returns what tells the API key for the next request; empty if there is none. */
	Supplier<String> apiKey() {
		return credential(() -> {
			String key = value(API_KEY);
			String file = value(API_KEY_FILE);
			if (!key.isEmpty() && !file.isEmpty()) throw new IllegalArgumentException(API_KEY + " and " + API_KEY_FILE + " contradict each other: set one of them");
			if (!file.isEmpty()) return new KeyFile(file);
			String read = read(API_KEY, () -> Names.apiKey(key));
			return () -> read;
		}, () -> "");
	}

	/** Returns the certificates to trust, or null for those of Java. */
	SSLContext sslContext() {
		String file = value(CA_CERT);
		if (file.isEmpty() || servers.stream().noneMatch(Endpoint::secure)) return null;
		return credential(() -> read(CA_CERT + ": " + file, () -> context(Certificates.read(Files.read(file, variables)))), null);
	}

	private static SSLContext context(List<X509Certificate> certificates) throws IOException, GeneralSecurityException {
		KeyStore store = KeyStore.getInstance(KeyStore.getDefaultType());
		store.load(null, null);
		for (X509Certificate certificate : certificates) store.setCertificateEntry("ca" + store.size(), certificate);
		TrustManagerFactory sslContext = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
		sslContext.init(store);
		SSLContext context = SSLContext.getInstance("TLS");
		context.init(null, sslContext.getTrustManagers(), null);
		return context;
	}

	/** Returns who the client is if it does not say so: machine and process. */
	String owner() {
		String host = value("HOSTNAME");
		try {
			if (host.isEmpty()) host = InetAddress.getLocalHost().getHostName();
		} catch (UnknownHostException e) {
			host = "java";
		}
		return host + "-" + ProcessHandle.current().pid();
	}

	/** A file with an API key that others may replace while the program runs, as Kubernetes does with the tokens of service accounts. */
	private final class KeyFile implements Supplier<String> {
		/** For so many seconds it is not read again. */
		private static final double RELOAD_INTERVAL = 1;

		private final String file;
		private String key = "";
		private double loadedAt;

		KeyFile(String file) {
			this.file = file;
			load();
		}

		private void load() {
			loadedAt = SystemClock.now();
			String found = Environment.read(API_KEY_FILE + ": " + file, () -> Names.apiKey(Texts.decode(Files.read(file, variables))));
			if (found.isEmpty()) throw new IllegalArgumentException(API_KEY_FILE + ": " + file + ": it holds no key");
			key = found;
		}

		/** Returns what is in the file, or was when it could be read last. */
		@Override
		public synchronized String get() {
			try {
				if (SystemClock.now() - loadedAt >= RELOAD_INTERVAL) load();
			} catch (IllegalArgumentException e) {
				ApiClient.LOG.log(System.Logger.Level.DEBUG, "the API key stays as it was: " + e.getMessage());
			}
			return key;
		}
	}
}
