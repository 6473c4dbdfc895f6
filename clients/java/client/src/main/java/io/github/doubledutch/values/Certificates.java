package io.github.doubledutch.values;

import java.io.ByteArrayInputStream;
import java.security.cert.CertificateException;
import java.security.cert.CertificateFactory;
import java.security.cert.X509Certificate;
import java.util.ArrayList;
import java.util.Base64;
import java.util.List;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** Parses the certificates in a PEM file. */
public final class Certificates {
	private Certificates() {}

	private static final Pattern BLOCK = Pattern.compile(
			"-----BEGIN ([A-Z0-9 ]+)-----(?:(.*?)-----END ([A-Z0-9 ]+)-----)?", Pattern.DOTALL);

	/**
	 * Returns all certificates, in any text encoding. Fails if there is none or if one is invalid.
	 */
	public static List<X509Certificate> read(byte[] file) {
		// A DER certificate starts with an ASN.1 sequence whose length takes two bytes.
		if (file.length > 1 && file[0] == 0x30 && (file[1] & 0xff) == 0x82) {
			throw new IllegalArgumentException("the file is DER, not PEM;"
					+ " convert it with: openssl x509 -inform der -in FILE -out FILE.pem");
		}

		List<X509Certificate> found = new ArrayList<>();
		for (Matcher block = BLOCK.matcher(Texts.decode(file)); block.find();) {
			String kind = block.group(1);
			if (!kind.equals(block.group(3))) {
				throw new IllegalArgumentException("the file has an incomplete PEM block");
			}
			if (kind.equals("TRUSTED CERTIFICATE")) {
				throw new IllegalArgumentException("the file has an OpenSSL TRUSTED CERTIFICATE;"
						+ " convert it with: openssl x509 -in FILE -out FILE.pem");
			}
			if (kind.equals("CERTIFICATE") || kind.equals("X509 CERTIFICATE")) {
				found.add(parse(block.group(2), found.size() + 1));
			}
		}

		if (found.isEmpty()) throw new IllegalArgumentException("the file contains no PEM certificate");
		return found;
	}

	private static X509Certificate parse(String base64, int number) {
		try {
			byte[] der = Base64.getDecoder().decode(base64.replaceAll("\\s", ""));
			return (X509Certificate) CertificateFactory.getInstance("X.509")
					.generateCertificate(new ByteArrayInputStream(der));
		} catch (CertificateException | IllegalArgumentException e) {
			throw new IllegalArgumentException("certificate " + number + " is invalid", e);
		}
	}
}
