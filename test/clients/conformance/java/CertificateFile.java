import static java.nio.charset.StandardCharsets.US_ASCII;

import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.net.Socket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.KeyFactory;
import java.security.KeyStore;
import java.security.Principal;
import java.security.PrivateKey;
import java.security.cert.CertificateFactory;
import java.security.cert.X509Certificate;
import java.security.spec.PKCS8EncodedKeySpec;
import java.util.Base64;
import java.util.List;
import javax.net.ssl.KeyManager;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLEngine;
import javax.net.ssl.TrustManagerFactory;
import javax.net.ssl.X509ExtendedKeyManager;

/** The reloading key manager that the manual asks of an application with a client certificate. */
final class CertificateFile extends X509ExtendedKeyManager {
	private final Path file;
	private volatile X509Certificate certificate;
	private volatile PrivateKey key;

	/** @param file has a certificate and its EC key, in PEM form */
	CertificateFile(Path file) throws IOException, GeneralSecurityException {
		this.file = file;
		reload();
	}

	void reload() throws IOException, GeneralSecurityException {
		certificate = certificateIn(file);
		key = KeyFactory.getInstance("EC").generatePrivate(new PKCS8EncodedKeySpec(block(file, "PRIVATE KEY")));
	}

	/** Returns a context that presents this certificate, and trusts the CA in a file. */
	SSLContext context(Path ca) throws IOException, GeneralSecurityException {
		KeyStore store = KeyStore.getInstance(KeyStore.getDefaultType());
		store.load(null, null);
		store.setCertificateEntry("ca", certificateIn(ca));
		TrustManagerFactory trust = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
		trust.init(store);
		SSLContext context = SSLContext.getInstance("TLS");
		context.init(new KeyManager[] {this}, trust.getTrustManagers(), null);
		return context;
	}

	private static X509Certificate certificateIn(Path file) throws IOException, GeneralSecurityException {
		return (X509Certificate) CertificateFactory.getInstance("X.509")
				.generateCertificate(new ByteArrayInputStream(block(file, "CERTIFICATE")));
	}

	private static byte[] block(Path file, String type) throws IOException {
		return Base64.getMimeDecoder().decode(Files.readString(file, US_ASCII).split("-----(BEGIN|END) " + type + "-----")[1]);
	}

	@Override
	public String chooseEngineClientAlias(String[] keyTypes, Principal[] issuers, SSLEngine engine) {
		return chooseClientAlias(keyTypes, issuers, null);
	}

	@Override
	public String chooseClientAlias(String[] keyTypes, Principal[] issuers, Socket socket) {
		return List.of(keyTypes).contains("EC") ? "client" : null;
	}

	@Override
	public X509Certificate[] getCertificateChain(String alias) {
		return new X509Certificate[] {certificate};
	}

	@Override
	public PrivateKey getPrivateKey(String alias) {
		return key;
	}

	@Override
	public String[] getClientAliases(String keyType, Principal[] issuers) {
		return new String[] {"client"};
	}

	@Override
	public String[] getServerAliases(String keyType, Principal[] issuers) {
		return null;
	}

	@Override
	public String chooseServerAlias(String keyType, Principal[] issuers, Socket socket) {
		return null;
	}
}
