package io.github.doubledutch.values;

import java.io.ByteArrayInputStream;
import java.nio.charset.StandardCharsets;
import java.security.cert.CertificateException;
import java.security.cert.CertificateFactory;
import java.security.cert.X509Certificate;
import java.util.ArrayList;
import java.util.List;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** Parses the certificates in a PEM file. */
public final class Certificates {
	private Certificates() {}

	/** Matches the PEM block of a certificate, even an incomplete one. */
	private static final Pattern BLOCK = Pattern.compile(
			"-----BEGIN [A-Z0-9 ]*CERTIFICATE-----[^-]*(?:-----END [A-Z0-9 ]+-----)?");

	/** Returns all certificates. Fails if there is none or if one is invalid. */
	public static List<X509Certificate> read(byte[] file) {
		// A DER certificate starts with an ASN.1 sequence whose length takes two bytes.
		if (file.length > 1 && file[0] == 0x30 && (file[1] & 0xff) == 0x82) {
			throw new IllegalArgumentException("the file is DER, not PEM;"
					+ " convert it with: openssl x509 -inform der -in FILE -out FILE.pem");
		}

		// Given the whole file, the JDK would fail on other blocks, such as a private key.
		List<X509Certificate> found = new ArrayList<>();
		for (Matcher block = BLOCK.matcher(Texts.decode(file)); block.find();) {
			if (block.group().startsWith("-----BEGIN TRUSTED ")) {
				throw new IllegalArgumentException("the file has an OpenSSL TRUSTED CERTIFICATE;"
						+ " convert it with: openssl x509 -in FILE -out FILE.pem");
			}
			found.add(parse(block.group(), found.size() + 1));
		}

		if (found.isEmpty()) throw new IllegalArgumentException("the file contains no PEM certificate");
		return found;
	}

	private static X509Certificate parse(String block, int number) {
		try {
			return (X509Certificate) CertificateFactory.getInstance("X.509")
					.generateCertificate(new ByteArrayInputStream(block.getBytes(StandardCharsets.UTF_8)));
		} catch (CertificateException e) {
			throw new IllegalArgumentException("certificate " + number + " is not a valid PEM block", e);
		}
	}
}
